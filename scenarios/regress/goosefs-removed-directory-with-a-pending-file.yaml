# yaml-language-server: $schema=../schema.json
name: goosefs-removed-directory-with-a-pending-file
about: >-
  Found by a storm. The leader dies while it removes a directory from a slow bucket. A file there has a pending new version, and its
  older object must go too, or a later listing would bring the file back.

nodes: [node-a, node-b, node-c]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - mountPoint: s3://data/
            name: data
            options: {fs.s3.endpoint: store.example, fs.s3.accessKeyId: made-up-id, fs.s3.accessKeySecret: made-up-key}
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 2
        master: {replicas: 3}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/ssd, quota: 300Ki}]}
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}

parameters: {disk: {sync: {min: 2ms, max: 30ms}}, master: {block_size: 64Ki}, schedule: fifo}
workload: {clients: 0, root: /data/work, programs: [edits], think_time: {min: 10ms, max: 50ms}}
seed: 132000015
verdict: by_budget

steps:
  - wait: 5s
  - store_fails: {target: under_stores, answers: slow, odds: 1/2}
  - wait: 6s
  - kill: {target: leader, restart_after: 20s}
