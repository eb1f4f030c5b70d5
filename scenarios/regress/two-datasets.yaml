# yaml-language-server: $schema=../schema.json
name: two-datasets
about: >-
  Two datasets share a cluster.

nodes: [n1, n2, n3]
kubernetes: {}
manifests: [../manifests/regress/two-datasets.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: a.bin, size: 1Mi}, {path: b.bin, size: 1Mi}]
  - url: https://data.example.org/two/
    files: [{path: a.bin, size: 1Mi}, {path: b.bin, size: 1Mi}]
workload: {clients: 0}
steps:
  - wait: 30s
  - run: kubectl get dataset
  - expect: {output: {contains: ["Bound"], lacks: ["NotBound"]}}
