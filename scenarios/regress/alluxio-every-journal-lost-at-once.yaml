# yaml-language-server: $schema=../schema.json
name: alluxio-every-journal-lost-at-once
about: >-
  All master pods are deleted, and their journals with them. The masters that come form a new cluster, whose first term has another leader
  than the first term before, and that is over before it has a name.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes: {by_hand: true, fluid: v10, fuse_recovery: true}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 1290000}, {path: RELEASENOTES.md, size: 640000}]

parameters: {schedule: fifo, disk: {sync: {min: 2ms, max: 30ms}}}
seed: 31 # the first leader of the new cluster is deleted at once
verdict: by_budget

steps:
  - run: kubectl create -f runtime.yaml
  - run: kubectl create -f dataset.yaml
  - wait: 30s
  - terminate: {target: leader, grace: 4s, restart_after: 5s}
  - power_loss: {target: 10.0.1.2, restart_after: 300ms}
  - delete_pod: [hbase-master-1, hbase-master-2]
  - wait: 5s
  - delete_pod: hbase-master-0
  - wait: 1s
  - moment: {says: "disk write *.journal", within: 30s, then: {delete_pod: hbase-master-2}}
  - wait: 10s
  - delete_pod: hbase-master-1
