# yaml-language-server: $schema=../schema.json
name: transcripts-of-kubernetes
about: The simulated control plane answers as the real one did.

nodes: [node-a, node-b, node-c]
kubernetes:
  fluid: goosefs
  nodes: {node-a: {zone: z1}, node-b: {zone: z1}, node-c: {zone: z2}}
manifests: [../manifests/goosefs/dataset.yaml, ../manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: docs/index.html, size: 12000}
      - {path: docs/book/intro.html, size: 90000}
      - {path: old/2.4.12/CHANGES.md, size: 7000}
      - {path: old/2.4.13/CHANGES.md, size: 8000}
workload:
  clients: 0
  tail: 1s
  final_checks:
    - files: [take-down.txt]
    - files: [kubernetes/api.txt, kubernetes/deployments.txt, kubernetes/scheduling.txt, kubernetes/sets.txt, kubernetes/volumes.txt]
    - files: [kubernetes/policy.txt]
steps: [{wait: 1s}]
limits: {time: 3h}
