# yaml-language-server: $schema=../schema.json
name: transcripts-of-alluxio
about: The scripts for an AlluxioRuntime, without faults.

nodes: [node-a, node-b, node-c]
kubernetes: {}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime-with-one-master.yaml]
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
    - files: [fluid-alluxio.txt]
steps: [{wait: 1s}]
limits: {time: 3h}
