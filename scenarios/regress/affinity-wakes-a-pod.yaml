# yaml-language-server: $schema=../schema.json
name: affinity-wakes-a-pod
about: >-
  A pod that waits for another by podAffinity is placed as soon as that one is.

nodes: [node-a, node-b, node-c]
kubernetes:
  fluid: goosefs
  version: v1.34.3
  storage_classes: [disk]
  nodes: {node-a: {zone: z1}, node-b: {zone: z1}, node-c: {zone: z2}}
  files: [../manifests/regress/affinity-wakes-a-pod-a.yaml, ../manifests/regress/affinity-wakes-a-pod-b.yaml]
manifests: [../manifests/a-first-scenario/dataset.yaml, ../manifests/a-first-scenario/runtime.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: part-0.bin, size: 64Ki}]
workload: {clients: 1}

steps:
  - run: kubectl apply -f affinity-wakes-a-pod-a.yaml
  - wait: 8s
  - run: kubectl apply -f affinity-wakes-a-pod-b.yaml
  - wait: 20s
  - run: kubectl get pod friend
  - expect: {output: {contains: ["Running"]}}
