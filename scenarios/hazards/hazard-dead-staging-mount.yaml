# yaml-language-server: $schema=../schema.json
name: hazard-dead-staging-mount
about: >-
  A cut-off node loses the master's disk to a forced detach. The master returns before that kubelet has heard that the old pod is gone,
  and gets the dead staging mount.

nodes: [node-a, node-b]
kubernetes:
  storage_classes: [alicloud-disk-topology-alltype]
  nodes: {node-a: {zone: a, memory: 64Gi}, node-b: {zone: a, memory: 64Gi}}
manifests: [../manifests/jindo/secret.yaml, ../manifests/jindo/pvc.yaml, ../manifests/jindo/dataset-read-write.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files: [{path: CHANGES.md, size: 90000}]

workload: {clients: 0}
verdict: by_budget

steps:
  - partition: {from: masters, to: all, for: 510s}
  - wait: 60s
  - run: kubectl delete pod demo-jindofs-master-0 --force --grace-period=0
  - wait: 460s
  - run: kubectl cordon node-b
  - delete_pod: masters
  - wait: 60s
  - run: kubectl uncordon node-b
