# yaml-language-server: $schema=../schema.json
name: jindo-restore-under-a-running-master
about: >-
  The volume of a lone master is restored while that master runs and two pods use the mount. The restore must end the master first,
  because no disk is replaced under a process.

nodes: [node-a, node-b, node-c]
kubernetes:
  storage_classes: [alicloud-disk-topology-alltype]
  nodes:
    node-a: {zone: a, memory: 64Gi}
    node-b: {zone: a, memory: 64Gi}
    node-c: {zone: a, memory: 64Gi}
manifests:
  - ../manifests/jindo/secret.yaml
  - ../manifests/jindo/pvc.yaml
  - ../manifests/jindo/dataset-that-caches-metadata.yaml
  - ../manifests/jindo/applications.yaml
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files: [{path: CHANGES.md, size: 90000}]
verdict: data_loss # the restore takes back 20 s of changes

steps:
  - wait: 20s
  - restore_volumes: {target: masters, for: 20s}
  - wait: 90s
