# yaml-language-server: $schema=../schema.json
name: goosefs-storm
about: >-
  Random faults on the masters, workers and clients of a GooseFS cluster. It serves while the faults are within tolerance, and
  loses only data whose every copy they destroy.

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

storm:
  vary: {sizes: true, length: true, stores: true, stored_files: true, versions: true}
  commands:
    - goosefs fsadmin journal checkpoint
    - goosefs fsadmin journal quorum elect -address hbase-master-0:26002
    - goosefs fsadmin journal quorum elect -address hbase-master-1:26002
  coverage: {runs: 95, files: 95, operations: 95}
