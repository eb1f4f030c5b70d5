# yaml-language-server: $schema=../schema.json
name: goosefs-storm-on-kubernetes
about: >-
  Random faults on a GooseFS cluster that Fluid deployed, on its nodes and on the Kubernetes control plane.

nodes: [node-a, node-b, node-c]
kubernetes:
  fluid: goosefs
  nodes: {node-a: {zone: z1}, node-b: {zone: z1}, node-c: {zone: z2}}
  files: [../manifests/web/web-1.yaml, ../manifests/web/web-2.yaml]
manifests: [../manifests/goosefs/dataset-with-two-mounts.yaml, ../manifests/goosefs/runtime-with-two-tiers.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}
      - {path: docs/index.html, size: 12000}
      - {path: docs/book/intro.html, size: 90000}
      - {path: old/2.4.12/CHANGES.md, size: 7000}
      - {path: old/2.4.13/CHANGES.md, size: 8000}
  - url: https://archive.example.org/spark/
    files:
      - {path: CHANGES.md, size: 21000}
      - {path: notes/april.txt, size: 3000}

workload:
  final_checks:
    - files: [../transcripts/take-down.txt]

storm:
  vary: {sizes: true, length: true, stores: true, stored_files: true, objects: true, versions: true}
  coverage: {runs: 95, files: 95, operations: 95}
  sessions:
    - [kubectl apply -f web-1.yaml, kubectl apply -f web-2.yaml, kubectl rollout restart daemonset web-agent]
