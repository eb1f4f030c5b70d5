# yaml-language-server: $schema=../schema.json
name: goosefs-two-clusters-without-a-name
about: >-
  Found by a storm. All masters lose their journals, and twice more as soon as one of them takes office. Those are clusters of their own,
  though neither lived to get a name: their entries need not agree.

nodes: [node-a, node-b, node-c]
kubernetes: {fluid: goosefs}
manifests: [../manifests/goosefs/dataset.yaml, ../manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}

parameters: {disk: {sync: {min: 2ms, max: 30ms}}}
verdict: by_budget

steps:
  - delete_pod: masters
  - moment: {says: primary master, within: 60s}
  - delete_pod: masters
  - wait: 3s
  - moment: {says: primary master, within: 60s}
  - delete_pod: masters
  - wait: 30s
