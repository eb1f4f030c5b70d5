# yaml-language-server: $schema=../schema.json
name: goosefs-leader-that-cannot-read-its-log
about: >-
  The leader's disk stalls while a follower needs entries from that disk. The leader can commit nothing, so it must stop its
  heartbeats and let the two other masters elect a new one.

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
parameters: {low_thresholds: [log_cache]}
verdict: by_budget
steps:
  - wait: 5s
  - kill: {target: follower, restart_after: 10s}
  - wait: 9s
  - disk_stall: {target: leader, for: 120s}
  - expect: {leader: changed, within: 60s}
