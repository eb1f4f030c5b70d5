# yaml-language-server: $schema=../schema.json
name: jindo-storm-on-a-cloud-disk
about: >-
  Random faults on a JindoFS cache with one master, whose metadata disk has to follow it from node to node.

nodes: [cn-beijing.192.168.0.1, cn-beijing.192.168.0.2, cn-beijing.192.168.0.3]
kubernetes:
  by_hand: true
  storage_classes: [alicloud-disk-topology-alltype]
  nodes:
    cn-beijing.192.168.0.1: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.2: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.3: {zone: cn-beijing-a, memory: 64Gi}
  files: [../manifests/jindo/secret.yaml, ../manifests/jindo/pvc.yaml, ../manifests/jindo/pod.yaml]
# Too small for all files, so that they are read from the under-store again and again.
manifests: [../manifests/jindo/dataset-with-a-small-cache.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files:
      - {path: CHANGES.md, size: 338950}
      - {path: docs/index.html, size: 12000}
      - {path: docs/book/intro.html, size: 90000}

# Small files: what is not persisted cannot be evicted.
workload:
  clients: 2
  file_size: {min: 0, max: 8Ki}
  final_checks:
    - files: [../transcripts/take-down.txt]

steps:
  - run: kubectl create -f secret.yaml -f pvc.yaml -f dataset-with-a-small-cache.yaml -f pod.yaml
  - wait: 40s
storm:
  vary: {length: true, stores: true, stored_files: true, objects: true, versions: true}
  coverage: {runs: 95, files: 95, operations: 95, restores: 15}
  for: 120s
  sessions:
    - [kubectl delete -f pod.yaml --wait=false, kubectl create -f pod.yaml, kubectl exec nginx -- ls /data]
