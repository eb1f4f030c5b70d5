# yaml-language-server: $schema=../schema.json
name: goosefs-woken-master-after-an-upgrade
about: >-
  A cluster with only a bucket is upgraded from protocol version 4. Its leader then freezes at a delete, and two more leaders follow.
  The late delete must spare their new empty file.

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
upgrade: {from_protocol: 4, at: 20s}
steps:
  - wait: 20s
  - terminate: {target: master/0, restart_after: 1s}
  - wait: 30s
  - terminate: {target: master/1, restart_after: 1s}
  - wait: 30s
  - terminate: {target: master/2, restart_after: 1s}
  - wait: 30s
  - terminate: {target: master/3, restart_after: 1s}
  - wait: 30s
  - terminate: {target: master/4, restart_after: 1s}
  - wait: 30s
  - terminate: {target: workers, restart_after: 1s}
  - wait: 60s
  - run: goosefs fs touch /data/report
  - moment: {says: "request store DELETE /data/report", until_rewritten: /report, then: {freeze: {target: leader, for: 5m}}}
  - run: goosefs fs rm /data/report
  - kill: {target: leader, restart_after: 1s}
  - wait: 30s
  - run: goosefs fs touch /data/report
  - run: goosefs fs rm /data/report
  - run: goosefs fs touch /data/report
  - wait: 10s
