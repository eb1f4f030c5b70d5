# yaml-language-server: $schema=../schema.json
name: election-timeout-of-the-runtime
about: >-
  The runtime sets short election timeouts, and a new leader comes within 8 s.

nodes: [n1, n2, n3]
kubernetes: {}
manifests: [../manifests/regress/election-timeout-of-the-runtime.yaml]
under_stores:
  - url: s3://bucket/set/
    endpoint: s3.example.org
    credentials: {keys: {id: example-id, secret: example-key}}
    files: [{path: a.bin, size: 1Mi}, {path: b.bin, size: 1Mi}]
workload: {clients: 0}
steps:
  - power_loss: leader
  - expect: {leader: changed, within: 8s}
