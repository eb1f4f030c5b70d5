# yaml-language-server: $schema=schema.json
name: alluxio-master-replaced
about: >-
  A master hangs and is removed from the quorum. Its pod is deleted, and the new master, with an empty journal, is added and made the leader.
nodes: [n1, n2, n3]
kubernetes: {}
manifests: [manifests/regress/leadership-is-handed-over.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: a.bin, size: 1Mi}]
steps:
  - freeze: master/2
  - wait: 45s
  - run: kubectl exec set-master-0 -- alluxio fsadmin journal quorum remove -domain MASTER -address set-master-2:20002
  - run: kubectl exec set-master-0 -- alluxio fsadmin journal quorum info -domain MASTER
  - expect: {output: {contains: ["Quorum size\t: 2"]}}
  - delete_pod: master/2
  - wait: 90s
  - run: kubectl exec set-master-0 -- alluxio fsadmin journal quorum elect -address set-master-2:20002
  - expect: {service: available, within: 30s}
