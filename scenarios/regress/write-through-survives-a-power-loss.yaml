# yaml-language-server: $schema=../schema.json
name: write-through-survives-a-power-loss
about: >-
  Files that were closed under CACHE_THROUGH are in a distant bucket when their worker loses its memory.

nodes: [n1, n2, n3]
kubernetes: {fluid: goosefs}
manifests: [../manifests/regress/write-through-survives-a-power-loss.yaml]
under_stores:
  - url: s3://bucket/set/
    endpoint: s3.example.org
    credentials: {keys: {id: example-id, secret: example-key}}
    files: [{path: a.bin, size: 1Mi}, {path: b.bin, size: 1Mi}]
workload: {root: /set/work, paths: 200, think_time: {min: 1ms, max: 10ms}, mix: {create: 10, delete: 0, rename: 0, read: 0, list: 0, stat: 0}}
links: [{to: under_stores, latency: {const: 100ms}}]
steps:
  - wait: 20s
  - power_loss: {target: n1, restart_after: 10s}
