# yaml-language-server: $schema=../schema.json
name: nginx-answers-its-probes
about: >-
  HTTP and TCP probes of nginx succeed.

nodes: [node-a, node-b, node-c]
kubernetes:
  fluid: goosefs
  version: v1.34.3
  storage_classes: [disk]
  nodes: {node-a: {zone: z1}, node-b: {zone: z1}, node-c: {zone: z2}}
  files: [../manifests/regress/nginx-answers-its-probes-a.yaml]
manifests: [../manifests/a-first-scenario/dataset.yaml, ../manifests/a-first-scenario/runtime.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: part-0.bin, size: 64Ki}]
workload: {clients: 1}

steps:
  - run: kubectl apply -f nginx-answers-its-probes-a.yaml
  - wait: 120s
  - run: kubectl get pod http tcp
  - expect: {output: {lacks: ["0/1", "ago"]}}
  - run: kubectl delete -f nginx-answers-its-probes-a.yaml
