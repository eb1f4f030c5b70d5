# yaml-language-server: $schema=../schema.json
name: member-lost-in-a-stuck-update
about: >-
  Without a partition, a member that is lost while an update is stuck comes back with the old template.

nodes: [node-a, node-b, node-c]
kubernetes:
  fluid: goosefs
  version: v1.34.3
  storage_classes: [disk]
  nodes: {node-a: {zone: z1}, node-b: {zone: z1}, node-c: {zone: z2}}
  files: [../manifests/regress/member-lost-in-a-stuck-update-a.yaml, ../manifests/regress/member-lost-in-a-stuck-update-b.yaml]
manifests: [../manifests/a-first-scenario/dataset.yaml, ../manifests/a-first-scenario/runtime.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: part-0.bin, size: 64Ki}]
workload: {clients: 1}

steps:
  - run: kubectl apply -f member-lost-in-a-stuck-update-a.yaml
  - wait: 20s
  - run: kubectl apply -f member-lost-in-a-stuck-update-b.yaml
  - wait: 15s
  - run: kubectl delete pod db-0
  - wait: 12s
  - run: kubectl get sts db
  - expect: {output: {contains: ["2/3"]}}
  - run: kubectl delete sts db
