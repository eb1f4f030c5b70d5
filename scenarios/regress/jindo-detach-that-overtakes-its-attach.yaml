# yaml-language-server: $schema=../schema.json
name: jindo-detach-that-overtakes-its-attach
about: >-
  Found by a storm. A pod is deleted while the cloud takes its time to attach its disk. The driver must wait for that before it detaches, or
  the disk stays on a node where Kubernetes does not know of it.

nodes: [cn-beijing.192.168.0.1, cn-beijing.192.168.0.2, cn-beijing.192.168.0.3]
kubernetes:
  by_hand: true
  storage_classes: [alicloud-disk-topology-alltype]
  nodes:
    cn-beijing.192.168.0.1: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.2: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.3: {zone: cn-beijing-a, memory: 64Gi}
  files: [../manifests/disk/pvc.yaml, ../manifests/disk/writer.yaml, ../manifests/disk/reader.yaml, ../manifests/jindo/secret.yaml]
manifests: [../manifests/jindo/dataset-without-volume.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files:
      - {path: CHANGES.md, size: 338950}

workload: {clients: 0}
verdict: by_budget

steps:
  - run: kubectl create -f secret.yaml -f dataset-without-volume.yaml
  # Kubernetes waits two minutes for an attach: the last try must outlast them.
  - attach_fails: {target: nodes, answers: error, for: 60s}
  - run: kubectl create -f pvc.yaml -f reader.yaml
  - wait: 60s
  - attach_fails: {target: nodes, answers: slow, for: 10s}
  - wait: 12s
  - run: kubectl delete -f reader.yaml --wait=false
  - wait: 70s
  - run: kubectl create -f writer.yaml
  - wait: 30s
