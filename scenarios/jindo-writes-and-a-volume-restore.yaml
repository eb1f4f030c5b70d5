# yaml-language-server: $schema=schema.json
name: jindo-writes-and-a-volume-restore
about: >-
  The metadata volume is restored from a snapshot, while the workers run. The master forgets the later files, which the bucket still has.

nodes: [node-a, node-b, node-c]
kubernetes:
  storage_classes: [alicloud-disk-topology-alltype]
  nodes: {node-a: {zone: a, memory: 64Gi}, node-b: {zone: a, memory: 64Gi}, node-c: {zone: a, memory: 64Gi}}
manifests:
  - manifests/jindo/secret.yaml
  - manifests/jindo/pvc.yaml
  - manifests/jindo/dataset-that-caches-metadata.yaml
  - manifests/jindo/applications.yaml
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files: [{path: CHANGES.md, size: 90000}]

workload: {paths: 100}
verdict: data_loss

steps:
  - wait: 40s
  - snapshot_volumes: {target: masters, name: nightly}
  - wait: 20s
  - restore_volumes: {target: masters, name: nightly}
  - expect: {service: available, within: 180s}
  - wait: 20s
