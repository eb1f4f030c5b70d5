# yaml-language-server: $schema=../schema.json
name: claim-of-a-finished-pod
about: >-
  A deleted claim stays while a completed pod names it.

nodes: [node-a, node-b, node-c]
kubernetes:
  fluid: goosefs
  version: v1.34.3
  storage_classes: [disk]
  nodes: {node-a: {zone: z1}, node-b: {zone: z1}, node-c: {zone: z2}}
  files: [../manifests/regress/claim-of-a-finished-pod-a.yaml]
manifests: [../manifests/a-first-scenario/dataset.yaml, ../manifests/a-first-scenario/runtime.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: part-0.bin, size: 64Ki}]
workload: {clients: 1}

steps:
  - run: kubectl apply -f claim-of-a-finished-pod-a.yaml
  - wait: 30s
  - run: kubectl delete pvc data --wait=false
  - wait: 10s
  - run: kubectl get pvc data
  - expect: {output: {contains: ["Terminating"]}}
