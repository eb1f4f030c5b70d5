# yaml-language-server: $schema=../schema.json
name: jindo-write-to-a-tier-full-of-read-blocks
about: >-
  Blocks that were read fill a memory tier below its quota. A write waits for their eviction, and does not fail with ENOSPC.

nodes: [node-a, node-b]
kubernetes:
  storage_classes: [alicloud-disk-topology-alltype]
  nodes: {node-a: {zone: a, memory: 64Gi}, node-b: {zone: a, memory: 64Gi}}
manifests: [../manifests/jindo/secret.yaml, ../manifests/jindo/pvc.yaml, ../manifests/jindo/dataset-with-a-small-cache.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files:
      - {path: part-0, size: 90000}
      - {path: part-1, size: 90000}
      - {path: part-2, size: 90000}
      - {path: part-3, size: 90000}
      - {path: part-4, size: 90000}
      - {path: part-5, size: 90000}
      - {path: part-6, size: 90000}

parameters: {master: {block_size: 4Ki}}
workload: {clients: 2, root: /work, paths: 3, programs: [copies], file_size: {min: 1Ki, max: 4Ki}, think_time: {min: 5ms, max: 50ms}, tail: 0s}

verdict: by_budget
seed: 2

steps:
  - wait: 10s
