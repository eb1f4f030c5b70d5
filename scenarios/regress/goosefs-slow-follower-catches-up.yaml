# yaml-language-server: $schema=../schema.json
name: goosefs-slow-follower-catches-up
about: >-
  A follower whose syncs outlast a heartbeat catches up under load, although the leader takes snapshots faster than it installs them.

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
parameters:
  raft: {heartbeat: 200ms, election_timeout: {min: 600ms, max: 1200ms}, snapshot_every: 20, keep_entries: 0}
  disk: {sync: {min: 1ms, max: 200ms}}
workload: {clients: 8, paths: 300, tail: 5s, think_time: {min: 5ms, max: 30ms}, mix: {create: 0, read: 0, list: 0, stat: 0}}
steps:
  - kill: {target: follower, restart_after: 5s}
  - wait: 10s
