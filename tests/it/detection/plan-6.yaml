name: plan-6
about: A stored plan in which the leader stays frozen until its successor has rewritten a path.
seed: 1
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
workload: {clients: 0, programs: [reuses], root: /data/work}
steps:
  - run: goosefs fs touch /data/report
  - moment: {says: "disk call */report", on: leader, until_rewritten: /report, then: {freeze: {target: leader, for: 3m}}}
  - run: goosefs fs rm /data/report
  - run: goosefs fs touch /data/report
  - run: goosefs fs rm /data/report
  - run: goosefs fs touch /data/report
  - wait: 10s
