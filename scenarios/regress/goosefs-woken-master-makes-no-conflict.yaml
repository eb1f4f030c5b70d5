# yaml-language-server: $schema=../schema.json
name: goosefs-woken-master-makes-no-conflict
about: >-
  The leader freezes while it moves an upload to its place. Its successor stores that file, and then a newer one. The old leader wakes,
  and must neither put its upload there nor set the newer file aside as a conflict copy.

nodes: [n1, n2, n3]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - mountPoint: file:///srv/data/
            name: data
            options: {goosefs.user.file.writetype.default: THROUGH}
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        master: {replicas: 3}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - {url: "file:///srv/data/", files: []}
# A master that wakes then makes its call before it learns of its successor.
parameters: {schedule: fifo}
workload:
  clients: 0
  root: /data/work
  programs: [rewrites]
  file_size: {min: 100, max: 2000}
  think_time: {min: 100ms, max: 200ms}
  tail: 1s
verdict: by_budget
steps:
  - wait: 2s
  # The upload is written, and the followers' word that the leader still leads is on its way.
  - moment:
      after: "disk sync */.alluxio_ufs_persistence/"
      says: net data
      nth: 2
      on: leader
      then: {freeze: {target: leader, for: 35s}}
  - wait: 40s
