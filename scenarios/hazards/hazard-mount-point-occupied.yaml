# yaml-language-server: $schema=../schema.json
name: hazard-mount-point-occupied
about: >-
  The master loses its journal, and a client writes below the mount point before Fluid mounts it again. The mount fails from then on.

nodes: [node-a, node-b, node-c]
kubernetes: {}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime-with-one-master.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 90000}]

workload: {clients: 0}
verdict: by_budget

steps:
  - wait: 10s
  - delete_pod: masters
  - moment: {says: primary master, within: 60s}
  - run: alluxio fs mkdir /hbase/results
