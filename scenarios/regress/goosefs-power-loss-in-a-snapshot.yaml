# yaml-language-server: $schema=../schema.json
name: goosefs-power-loss-in-a-snapshot
about: >-
  Found by a storm. The only follower of a new leader loses power while it installs a snapshot, and is back at once. The leader must
  notice the dead connection: it commits nothing until that follower has caught up.

nodes: [node-a, node-b, node-c]
manifests: [../manifests/goosefs/dataset.yaml, ../manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 21000}

parameters:
  raft: {snapshot_every: 20, keep_entries: 2, heartbeat: 200ms, election_timeout: {min: 600ms, max: 1200ms}}
workload: {clients: 3, file_size: {min: 1, max: 4Ki}}
verdict: by_budget
seed: 0

steps:
  - kill: hbase-master-0
  - wait: 30s
  - kill: leader
  - moment:
      says: disk rename /journal/snapshots
      on: hbase-master-0
      within: 30s
      then: {power_loss: {target: hbase-master-0, restart_after: 50ms}}
  - restart: hbase-master-0
  - wait: 40s
