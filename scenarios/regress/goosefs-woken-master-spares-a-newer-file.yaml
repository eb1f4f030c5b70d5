# yaml-language-server: $schema=../schema.json
name: goosefs-woken-master-spares-a-newer-file
about: >-
  The leader freezes after it has looked at a file that it is to delete. Its successor finishes the delete, and stores new files under
  that name. The old leader then wakes, and its unlink must not take the newest one.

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
workload: {clients: 0, tail: 1s}
steps:
  - run: goosefs fs touch /data/report
  - moment: {says: "disk call */report", on: leader, until_rewritten: /report, then: {freeze: {target: leader, for: 3m}}}
  - run: goosefs fs rm /data/report
  - run: goosefs fs touch /data/report
  - run: goosefs fs rm /data/report
  - run: goosefs fs touch /data/report
  - wait: 5s
  - run: goosefs fs loadMetadata -R /data
  - run: goosefs fs ls /data
  - expect: {output: {contains: [/data/report]}}
