# yaml-language-server: $schema=../schema.json
name: goosefs-restore-revives-a-released-block
about: >-
  A write-through file gives up its block, and its object is replaced later. A restore brings back the file, and the block that the journal has released.

nodes:
- node-a
- node-b
- node-c
manifests:
- inline: |
    apiVersion: data.fluid.io/v1alpha1
    kind: Dataset
    metadata:
      name: demo
    spec:
      mounts:
      - mountPoint: https://archive.example.org/spark/
        name: spark
      - mountPoint: s3://storm-output/
        name: storm-output
        options:
          fs.s3.accessKeyId: made-up-storm-id
          fs.s3.accessKeySecret: made-up-storm-key
          fs.s3.endpoint: s3.storm.example
          goosefs.user.file.writetype.default: THROUGH
- inline: |
    apiVersion: data.fluid.io/v1alpha1
    kind: GooseFSRuntime
    metadata:
      name: demo
    spec:
      master:
        replicas: 1
      replicas: 3
      tieredstore:
        levels:
        - mediumtype: SSD
          path: /mnt/ssd
          quota: 1G
under_stores:
- files:
  - path: CHANGES.md
    size: "21000"
  - path: notes/april.txt
    size: "3000"
  url: https://archive.example.org/spark/
- endpoint: s3.storm.example
  files: []
  url: s3://storm-output/
parameters:
  clock:
    drift_ppm: 10000
    offset: 0s
  disk:
    sync:
      max: 200ms
      min: 10ms
  raft:
    snapshot_every: 20
workload:
  clients: 1
  programs:
  - rewrites
  - edits
  root: /storm-output/work
  think_time:
    max: 700ms
    min: 20ms
usage:
  pace: around_faults
  shared_mounts: false
seed: 473348481
verdict: by_budget
steps:
- wait: 13s200ms
- snapshot_volumes:
    name: old
    target: masters
- wait: 2s
- power_loss:
    restart_after: 5s
    target:
    - masters
    - workers
- restore_volumes:
    name: old
    target:
    - masters
    - workers
