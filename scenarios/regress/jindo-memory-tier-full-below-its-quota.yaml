# yaml-language-server: $schema=../schema.json
name: jindo-memory-tier-full-below-its-quota
about: >-
  Block headers fill a memory tier before its quota is reached. The worker must evict, or it never caches again.

nodes: [node-a, node-b, node-c]
kubernetes:
  storage_classes: [alicloud-disk-topology-alltype]
  nodes: {node-a: {zone: a, memory: 64Gi}, node-b: {zone: a, memory: 64Gi}, node-c: {zone: a, memory: 64Gi}}
manifests: [../manifests/jindo/secret.yaml, ../manifests/jindo/pvc.yaml, ../manifests/jindo/dataset-with-a-small-cache.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files:
      - {path: part-0, size: 50000}
      - {path: part-1, size: 50000}
      - {path: part-2, size: 50000}
      - {path: part-3, size: 50000}
      - {path: part-4, size: 50000}
      - {path: part-5, size: 50000}
      - {path: part-6, size: 50000}

parameters: {master: {block_size: 4Ki}}
workload: {clients: 0, programs: [copies]}

steps:
  - wait: 20s
