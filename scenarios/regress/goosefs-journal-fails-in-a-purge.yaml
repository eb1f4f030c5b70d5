# yaml-language-server: $schema=../schema.json
name: goosefs-journal-fails-in-a-purge
about: >-
  The leader's disk fills between a snapshot and the purge of its log, a write that Raft does not wait for. The master must exit at once,
  and not at its next write.

nodes: [n1, n2, n3]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - {mountPoint: "https://files.example.org/data/", name: data}
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        master: {replicas: 3}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - url: https://files.example.org/data/
    files: [{path: a, size: 9000}]
parameters: {raft: {keep_entries: 0}}
workload: {clients: 0}
steps:
  - wait: 5s
  - moment: {says: disk sync /journal/snapshots, on: leader, then: {disk_full: {target: leader, for: 1s}}}
  - run: goosefs fsadmin journal checkpoint
  - wait: 60s
