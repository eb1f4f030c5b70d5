# yaml-language-server: $schema=../schema.json
name: silent-node-is-tainted-at-once
about: >-
  A silent node gets its NoExecute taint in the second in which it turns NotReady.

nodes: [node-a, node-b, node-c]
kubernetes:
  fluid: goosefs
  version: v1.34.3
  storage_classes: [disk]
  nodes: {node-a: {zone: z1}, node-b: {zone: z1}, node-c: {zone: z2}}
manifests: [../manifests/a-first-scenario/dataset.yaml, ../manifests/a-first-scenario/runtime.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: part-0.bin, size: 64Ki}]
workload: {clients: 1}

steps:
  - wait: 10s
  - kill: node-b
  - run: kubectl wait --for=condition=Ready=Unknown node/node-b --timeout=90s
  - wait: 2s
  - run: kubectl get node node-b -o jsonpath='{.spec.taints}'
  - expect: {output: {contains: ["NoExecute"]}}
  - restart: node-b
  - wait: 30s
