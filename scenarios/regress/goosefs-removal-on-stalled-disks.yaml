# yaml-language-server: $schema=../schema.json
name: goosefs-removal-on-stalled-disks
about: >-
  The masters' disks stall while the leader removes one of them. The command's retry finds the removal in the leader's log, and must not report
  success before it is committed.

nodes: [n1, n2, n3, n4, n5]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts: [{mountPoint: "https://mirror.example.org/data/", name: data}]
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        master: {replicas: 5}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - {url: "https://mirror.example.org/data/", files: [{path: a, size: 9000}]}

workload: {clients: 0}

verdict: by_budget
steps:
  - run: goosefs fsadmin journal quorum elect -address demo-master-0:26002
  - kill: master/4
  - wait: 25s
  - disk_stall: {target: masters, for: 15s}
  - run: goosefs fsadmin journal quorum remove -domain MASTER -address demo-master-4:26002
