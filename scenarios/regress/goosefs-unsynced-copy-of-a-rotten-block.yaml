# yaml-language-server: $schema=../schema.json
name: goosefs-unsynced-copy-of-a-rotten-block
about: >-
  A worker stops before it has synced a block's directory, and the client writes the block to another worker, where it rots. A power loss
  then takes the first copy, which nobody had acknowledged. The file is lost to the bit rot.

nodes: [node-a, node-b, node-c]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - {mountPoint: "https://archive.example.org/spark/", name: spark}
          - mountPoint: file:///srv/storm-output/
            name: storm-output
            options: {goosefs.user.file.writetype.default: ASYNC_THROUGH}
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        master: {replicas: 1}
        replicas: 3
        tieredstore:
          levels: [{mediumtype: SSD, path: /mnt/ssd, quota: 1G}]
under_stores:
  - url: https://archive.example.org/spark/
    files:
      - {path: CHANGES.md, size: 21000}
      - {path: notes/april.txt, size: 3000}
  - {url: "file:///srv/storm-output/", files: []}

workload: {clients: 1, paths: 1000, programs: [rewrites], root: /storm-output/work, think_time: {min: 50ms, max: 400ms}}

seed: 6
verdict: by_budget
steps:
  - moment:
      says: disk rename */blocks/
      then: {terminate: {target: demo-worker-1, grace: 9s, restart_after: 3s}}
      within: 30s
  - moment:
      says: disk sync */*/blocks
      then: {bit_rot: {target: demo-worker-2, blocks: 4}}
      within: 30s
  - wait: 300ms
  - power_loss: {target: demo-worker-1, restart_after: 600ms}
