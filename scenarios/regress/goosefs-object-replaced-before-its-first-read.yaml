# yaml-language-server: $schema=../schema.json
name: goosefs-object-replaced-before-its-first-read
about: >-
  A listed object is replaced from outside before it is cached. The master must revalidate it, or the file is unreadable for ever.

nodes: [node-a, node-b, node-c]
manifests: [../manifests/goosefs/dataset.yaml, ../manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 90000}]

workload: {clients: 0}

steps:
  - run: goosefs fs ls /hbase
  - overwrite: under_store/0
  - run: goosefs fs load /hbase/CHANGES.md
