# yaml-language-server: $schema=../schema.json
name: jindo-storm-on-kubernetes
about: >-
  Random faults while a JindoFS cache is set up and used, beside a cloud disk that moves between nodes.

nodes: [cn-beijing.192.168.0.1, cn-beijing.192.168.0.2, cn-beijing.192.168.0.3]
kubernetes:
  by_hand: true
  storage_classes: [alicloud-disk-topology-alltype]
  nodes:
    cn-beijing.192.168.0.1: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.2: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.3: {zone: cn-beijing-b, memory: 64Gi}
  files:
    - ../manifests/jindo/secret.yaml
    - ../manifests/jindo/pod.yaml
    - ../manifests/disk/pvc.yaml
    - ../manifests/disk/writer.yaml
    - ../manifests/disk/reader.yaml
    - ../manifests/disk/job.yaml
manifests: [../manifests/jindo/dataset-without-volume.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files:
      - {path: CHANGES.md, size: 1138950}
      - {path: RELEASENOTES.md, size: 667430}
      - {path: docs/index.html, size: 12000}
      - {path: docs/book/intro.html, size: 90000}
      - {path: old/2.4.12/CHANGES.md, size: 7000}
      - {path: old/2.4.13/CHANGES.md, size: 8000}

# Small files: what is not persisted cannot be evicted.
workload:
  clients: 2
  file_size: {min: 0, max: 8Ki}
  final_checks:
    - files: [../transcripts/take-down.txt]

steps:
  - run: kubectl create -f secret.yaml
  - run: kubectl create -f pvc.yaml
  - run: kubectl create -f dataset-without-volume.yaml
storm:
  vary: {length: true, stores: true, stored_files: true, objects: true, versions: true}
  coverage: {runs: 95, files: 95, operations: 95}
  for: 120s
  sessions:
    - [kubectl create -f pod.yaml, kubectl exec nginx -- ls /data, kubectl delete -f pod.yaml --wait=false]
    - [kubectl create -f writer.yaml, kubectl delete -f writer.yaml --wait=false]
    - [kubectl create -f writer.yaml, kubectl delete -f writer.yaml --force --grace-period=0]
    - [kubectl create -f reader.yaml, kubectl delete -f reader.yaml --wait=false]
    - [kubectl create -f job.yaml, kubectl delete -f job.yaml --wait=false]
