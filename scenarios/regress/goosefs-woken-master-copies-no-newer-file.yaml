# yaml-language-server: $schema=../schema.json
name: goosefs-woken-master-copies-no-newer-file
about: >-
  The leader freezes at the copy of a rename. The target is deleted, and the source gets a new file. The late copy must not bring the
  target back with those bytes.

nodes: [n1, n2, n3, n4, n5]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - mountPoint: s3://data/
            name: data
            options: {fs.s3.endpoint: store.example, fs.s3.accessKeyId: made-up-id, fs.s3.accessKeySecret: made-up-key, goosefs.user.file.writetype.default: THROUGH}
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        master: {replicas: 5}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a, size: 10}]}
parameters: {schedule: fifo}
workload: {clients: 0, tail: 1s}
steps:
  - moment: {says: "request store COPY /data/b", until_rewritten: /a, then: {freeze: {target: leader, for: 5m}}}
  - run: goosefs fs mv /data/a /data/b
  - run: goosefs fs rm /data/b
  - run: goosefs fs touch /data/a
  - run: goosefs fs rm /data/a
  - run: goosefs fs touch /data/a
  - wait: 10s
  - run: goosefs fs loadMetadata -R /data
  - run: goosefs fs ls /data
  - expect: {output: {contains: [/data/a], lacks: [/data/b]}}
