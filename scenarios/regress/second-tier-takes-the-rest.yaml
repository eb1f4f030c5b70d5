# yaml-language-server: $schema=../schema.json
name: second-tier-takes-the-rest
about: >-
  More is loaded than the first of two tiers holds, and all of it stays cached.

nodes: [n1, n2, n3]
kubernetes: {}
manifests: [../manifests/regress/second-tier-takes-the-rest.yaml]
under_stores:
  - url: https://data.example.org/set/
    files:
      - {path: f0.bin, size: 1Mi}
      - {path: f1.bin, size: 1Mi}
      - {path: f2.bin, size: 1Mi}
      - {path: f3.bin, size: 1Mi}
      - {path: f4.bin, size: 1Mi}
      - {path: f5.bin, size: 1Mi}
      - {path: f6.bin, size: 1Mi}
      - {path: f7.bin, size: 1Mi}
workload: {clients: 0}
steps:
  - run: kubectl exec set-master-0 -- alluxio fs load /set
  - wait: 90s
  - run: kubectl get dataset
  - expect: {output: {contains: ["100.0%"]}}
