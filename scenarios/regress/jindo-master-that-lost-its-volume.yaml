# yaml-language-server: $schema=../schema.json
name: jindo-master-that-lost-its-volume
about: >-
  A cut-off master loses its volume to a forced detach and keeps running. It must not answer reads once its successor serves.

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

workload: {clients: 3, think_time: {min: 2s, max: 6s}, mix: {mkdir: 0, create: 0, rename: 0, delete: 0, list: 1, stat: 1, read: 0}}
verdict: by_budget

steps:
  - partition: {from: masters, to: all, for: 510s}
  - wait: 60s
  - run: kubectl delete pod demo-jindofs-master-0 --force --grace-period=0
  - wait: 460s
