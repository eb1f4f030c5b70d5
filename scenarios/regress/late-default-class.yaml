# yaml-language-server: $schema=../schema.json
name: late-default-class
about: >-
  A claim without a class gets the default class that is made later.

nodes: [node-a, node-b, node-c]
kubernetes:
  fluid: goosefs
  version: v1.34.3
  storage_classes: [disk]
  nodes: {node-a: {zone: z1}, node-b: {zone: z1}, node-c: {zone: z2}}
  files: [../manifests/regress/late-default-class-a.yaml, ../manifests/regress/late-default-class-b.yaml]
manifests: [../manifests/a-first-scenario/dataset.yaml, ../manifests/a-first-scenario/runtime.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: part-0.bin, size: 64Ki}]
workload: {clients: 1}

steps:
  - run: kubectl apply -f late-default-class-a.yaml
  - wait: 2s
  - run: kubectl apply -f late-default-class-b.yaml
  - wait: 35s
  - run: kubectl get pvc data -o jsonpath='{.spec.storageClassName}'
  - expect: {output: {contains: ["usual"]}}
