# yaml-language-server: $schema=../schema.json
name: goosefs-close-before-workers-register
about: >-
  The leadership moves while write-through files are being closed, and the worker cannot register for a while. The new leader knows no
  location of their blocks, and must not report them lost.

nodes: [n1, n2, n3]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - mountPoint: s3://bucket/
            name: data
            options:
              fs.s3.endpoint: store.example
              fs.s3.accessKeyId: made-up-id
              fs.s3.accessKeySecret: made-up-key
              goosefs.user.file.writetype.default: CACHE_THROUGH
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        master: {replicas: 3}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - url: s3://bucket/
    endpoint: store.example
    files: [{path: a, size: 9000}]
workload: {clients: 1, root: /data/work, tail: 1s}
verdict: by_budget
seed: 0
steps:
  - run: goosefs fsadmin journal quorum elect -address demo-master-0:26002
  - moment: {says: "op * begins: complete"}
  - freeze: {target: workers, for: 15s}
  - run: goosefs fsadmin journal quorum elect -address demo-master-1:26002
  - wait: 15s
