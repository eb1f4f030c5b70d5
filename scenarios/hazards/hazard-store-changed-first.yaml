# yaml-language-server: $schema=../schema.json
name: hazard-store-changed-first
about: >-
  The bucket deletes an object and its replies are lost. The delete fails, and the file stays listed without its bytes.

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
  - store_fails: {target: under_store/0, answers: lost, for: 170s}
  - run: jindo fs -rm /CHANGES.md || true
  - wait: 60s
