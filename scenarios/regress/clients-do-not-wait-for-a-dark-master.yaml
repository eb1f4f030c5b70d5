# yaml-language-server: $schema=../schema.json
name: clients-do-not-wait-for-a-dark-master
about: >-
  Clients find the new leader right after the election, although the old one never answers.

nodes: [n1, n2, n3]
kubernetes: {fluid: goosefs}
manifests: [../manifests/regress/clients-do-not-wait-for-a-dark-master.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: a.bin, size: 1Mi}, {path: b.bin, size: 1Mi}]
steps:
  - wait: 10s
  - power_loss: leader
  - expect: {service: available, within: 25s}
