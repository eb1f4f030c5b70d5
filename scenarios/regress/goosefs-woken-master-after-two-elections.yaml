# yaml-language-server: $schema=../schema.json
name: goosefs-woken-master-after-two-elections
about: >-
  The leader freezes at the delete of an empty object, and two more leaders follow. The last one stores a new empty file under that
  name, which must not get the entity tag that the late delete names.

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
  - {url: "s3://data/", endpoint: store.example, files: []}
parameters: {schedule: fifo}
workload: {clients: 0, tail: 1s}
steps:
  - run: goosefs fs touch /data/report
  - moment: {says: "request store DELETE /data/report", until_rewritten: /report, then: {freeze: {target: leader, for: 5m}}}
  - run: goosefs fs rm /data/report
  - kill: {target: leader, restart_after: 1s}
  - wait: 30s
  - run: goosefs fs touch /data/report
  - run: goosefs fs rm /data/report
  - run: goosefs fs touch /data/report
  - wait: 10s
