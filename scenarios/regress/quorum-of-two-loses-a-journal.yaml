# yaml-language-server: $schema=../schema.json
name: quorum-of-two-loses-a-journal
about: >-
  After a removal two masters vote, and the leader loses its journal. The other has every entry, and needs the wiped one's vote to lead.
nodes: [n1, n2, n3]
kubernetes: {}
manifests: [../manifests/regress/leadership-is-handed-over.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: a.bin, size: 1Mi}]
steps:
  - freeze: master/2
  - wait: 45s
  - run: alluxio fsadmin journal quorum remove -domain MASTER -address set-master-2:20002
  - delete_pod: leader
  - wait: 30s
  - expect: {leader: present, service: available, within: 90s}
