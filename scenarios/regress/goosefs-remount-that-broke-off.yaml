# yaml-language-server: $schema=../schema.json
name: goosefs-remount-that-broke-off
about: >-
  Found by a storm. A master fails while Fluid mounts the under-stores again, and stays away for minutes. The dataset must say `Failed` then,
  and not go on saying `Updating`.

nodes: [node-a, node-b, node-c]
kubernetes: {fluid: goosefs, fuse_recovery: true}
manifests: [../manifests/goosefs/dataset.yaml, ../manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}

workload: {clients: 0}
verdict: by_budget

steps:
  - delete_pod: masters
  - moment: {says: mounts runtime=, within: 3m}
  - freeze: {target: masters, for: 150s}
  - drain: {target: node-c, for: 5m}
  - run: kubectl get dataset
  - expect: {output: {contains: [Updating]}}
  - wait: 280s
  - run: kubectl get dataset
  - expect: {output: {contains: [Failed]}}
