# yaml-language-server: $schema=../schema.json
name: goosefs-backlog-of-freed-blocks
about: >-
  More blocks are to be freed than one heartbeat reply holds. The worker must ask for the rest at once: if it waits for the next
  interval, clients that delete faster fill its cache with dead blocks and get ENOSPC.

nodes: [n1]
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
        master: {replicas: 1}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Mi}]}
under_stores:
  - url: https://files.example/data/
    files: [{path: a, size: 400000}]
parameters:
  low_thresholds: [free_batch]
  master: {block_size: 4Ki}
  worker: {heartbeat: 8s}
workload: {clients: 0, tail: 1s}
steps:
  # 98 blocks, of which one reply frees 16.
  - run: goosefs fs load /data/a
  - wait: 10s
  - run: goosefs fs free /data/a
  # One heartbeat begins the work, and the next reports the space.
  - wait: 17s
  - run: goosefs fsadmin report capacity
  - expect: {output: {contains: ["Used Capacity: 0B"]}}
