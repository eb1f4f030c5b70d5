# yaml-language-server: $schema=../schema.json
name: transcripts-of-goosefs
about: The scripts for the commands of GooseFS, without faults.

nodes: [node-a, node-b, node-c, node-d, node-e]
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
  clients: 1
  tail: 5s
  final_checks: [{files: [goosefs.txt]}]
steps: [{wait: 1s}]
