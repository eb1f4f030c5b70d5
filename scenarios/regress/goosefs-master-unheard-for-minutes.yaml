# yaml-language-server: $schema=../schema.json
name: goosefs-master-unheard-for-minutes
about: >-
  Found by a storm. For minutes the others call a master and do not hear its answers. Its kernel must forget their handshakes, so that it
  can be reached again afterwards.

nodes: [node-a, node-b, node-c]
manifests: [../manifests/goosefs/dataset.yaml, ../manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}

parameters: {raft: {heartbeat: 100ms}}
workload: {clients: 1}
verdict: by_budget

steps:
  - partition: {from: hbase-master-2, to: masters, direction: out, for: 5m}
  - wait: 5m
