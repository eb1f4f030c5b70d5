# yaml-language-server: $schema=../schema.json
name: goosefs-rename-with-a-master-down-from-the-start
about: >-
  Found by a storm. One master of a new cluster is down before the first upload, so it cannot tell its protocol version. The leader must
  still journal a rename's intent, or its crash would leave the copies in the bucket.

nodes: [node-a, node-b, node-c, node-d, node-e]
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
        master: {replicas: 5}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/ssd, quota: 300Ki}]}
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}

workload: {clients: 0, root: /data/work, programs: [edits], think_time: {min: 10ms, max: 50ms}}
seed: 1
verdict: by_budget

steps:
  - kill: {target: follower, restart_after: 90s}
  - moment: {says: "op * begins: rename /data/work/edited/d"}
  - degrade: {from: masters, to: under_stores, latency: {const: 100ms}, for: 5s}
  - wait: 1500ms
  - kill: {target: leader, restart_after: 20s}
  - kill: {target: fuses, restart_after: 1s}
  - wait: 30s
