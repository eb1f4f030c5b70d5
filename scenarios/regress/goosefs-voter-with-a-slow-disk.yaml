# yaml-language-server: $schema=../schema.json
name: goosefs-voter-with-a-slow-disk
about: >-
  A voter needs longer to sync its vote than the shortest election timeout. The longer elections must still count that vote.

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
        master: {replicas: 3}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - {url: "https://mirror.example.org/data/", files: [{path: a, size: 9000}]}

parameters:
  disk: {sync: {min: 180ms, max: 200ms}}
  raft: {election_timeout: {min: 300ms, max: 1s200ms}, heartbeat: 200ms}
workload: {clients: 1}

steps:
  - wait: 5s
  - freeze: {target: leader, for: 90s}
  - wait: 90s
