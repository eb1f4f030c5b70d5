# yaml-language-server: $schema=../schema.json
name: goosefs-master-frozen-before-it-exits
about: >-
  A full disk fails the leader's journal, and the process is frozen before it can exit. Its exit a minute later still traces to the disk.

nodes: [n1, n2, n3]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts: [{mountPoint: "https://files.example/data/", name: data}]
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        master: {replicas: 3}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - url: https://files.example/data/
    files: [{path: a, size: 1000}]
verdict: by_budget
steps:
  - wait: 5s
  - moment:
      on: leader
      says: "log *: the journal failed*"
      within: 30s
      then: {freeze: {target: leader, for: 60s}}
  - disk_full: {target: leader, for: 3s}
  - wait: 80s
