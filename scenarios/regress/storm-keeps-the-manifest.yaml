# yaml-language-server: $schema=../schema.json
name: storm-keeps-the-manifest
about: >-
  A storm keeps the replica counts and quotas of its runtime.

nodes: [n1, n2, n3, n4]
kubernetes: {}
manifests: [../manifests/regress/storm-keeps-the-manifest.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: a.bin, size: 1Mi}, {path: b.bin, size: 1Mi}]
workload: {clients: 0}
storm: {for: 10s, faults: [clock_jump]}
steps:
  - wait: 30s
  - run: kubectl get pod && kubectl get dataset
  - expect: {output: {contains: ["set-worker-1", "4.00GiB"], lacks: ["set-master-1", "set-worker-2"]}}
