# yaml-language-server: $schema=../schema.json
name: goosefs-leader-keeps-one-follower
about: >-
  A leader that reaches only one of four followers steps down, so that this follower can vote with the two that it still reaches.

nodes: [n1, n2, n3, n4, n5]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - {mountPoint: "https://files.example.org/data/", name: data}
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        master: {replicas: 5}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - url: https://files.example.org/data/
    files: [{path: a, size: 9000}]
workload: {clients: 1, tail: 1s}
steps:
  - run: goosefs fsadmin journal quorum elect -address demo-master-0:26002
  - wait: 10s
  - kill: master/4
  - partition: {from: master/0, to: [master/2, master/3]}
  - expect: {leader: changed, within: 60s}
