# yaml-language-server: $schema=../schema.json
name: leadership-is-handed-over
about: >-
  `quorum elect` moves the leadership before maintenance.

nodes: [n1, n2, n3]
kubernetes: {}
manifests: [../manifests/regress/leadership-is-handed-over.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: a.bin, size: 1Mi}, {path: b.bin, size: 1Mi}]
workload: {clients: 0}
steps:
  - run: kubectl exec set-master-0 -- alluxio fsadmin journal quorum elect -address set-master-1:20002
  - wait: 30s
  - run: kubectl exec set-master-0 -- alluxio fsadmin journal quorum info -domain MASTER
  - expect: {output: {contains: ["Quorum leader\t: set-master-1"]}}
