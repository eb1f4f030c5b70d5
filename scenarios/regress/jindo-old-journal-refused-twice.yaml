# yaml-language-server: $schema=../schema.json
name: jindo-old-journal-refused-twice
about: >-
  A lone master starts twice on an old journal and refuses it, so that journal reaches a higher term than the latest one. Putting the
  latest back loses nothing that was served.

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

workload: {clients: 0}
verdict: by_budget

steps:
  - wait: 10s
  - snapshot_volumes: {target: masters, name: old}
  - run: jindo fs -mkdir /results
  - wait: 10s
  - kill: masters
  - snapshot_volumes: {target: masters, name: latest}
  - restore_volumes: {target: masters, name: old}
  - wait: 10s
  - delete_pod: masters
  - wait: 60s
  - kill: masters
  - restore_volumes: {target: masters, name: latest}
  - wait: 60s
  - run: jindo fs -ls /
  - expect: {output: {contains: [results]}}
