# yaml-language-server: $schema=../schema.json
name: hazard-remount-missed
about: >-
  The master loses its journal, and its node's clock dates the new container to the second of the last mount. Fluid does not mount again.

nodes: [node-a, node-b, node-c]
kubernetes: {}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime-with-one-master.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 90000}]

workload: {clients: 0}
verdict: by_budget

steps:
  - clock_jump: {target: nodes, by: 21s, back: true}
  - delete_pod: masters
  - wait: 30s
