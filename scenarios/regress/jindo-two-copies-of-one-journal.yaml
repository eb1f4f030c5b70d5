# yaml-language-server: $schema=../schema.json
name: jindo-two-copies-of-one-journal
about: >-
  An old journal is served unnoticed, and then the latest one is put back. Workers must not serve the blocks that clients wrote in between
  as those of other files.

nodes: [node-a, node-b, node-c]
kubernetes:
  storage_classes: [alicloud-disk-topology-alltype]
  nodes: {node-a: {zone: a, memory: 64Gi}, node-b: {zone: a, memory: 64Gi}, node-c: {zone: a, memory: 64Gi}}
manifests: [../manifests/jindo/secret.yaml, ../manifests/jindo/pvc.yaml, ../manifests/jindo/dataset-read-write.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files: [{path: CHANGES.md, size: 90000}]

workload:
  clients: 2
  paths: 1000
  think_time: {min: 500ms, max: 1s}
  file_size: {min: 1Ki, max: 1Ki}
  mix: {mkdir: 0, create: 1, rename: 0, delete: 0, list: 0, stat: 0, read: 0}
verdict: by_budget

steps:
  - wait: 5s
  - snapshot_volumes: {target: masters, name: old}
  - wait: 10s
  - power_loss: {target: nodes, restart_after: 1s}
  - snapshot_volumes: {target: masters, name: latest}
  - restore_volumes: {target: masters, name: old}
  - wait: 60s
  - kill: [masters, workers, fuses]
  - restore_volumes: {target: masters, name: latest}
  - wait: 30s
