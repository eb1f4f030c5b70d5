# yaml-language-server: $schema=../schema.json
name: old-master-returns-to-an-upgraded-quorum
about: >-
  The last master of the old release is removed, and the others move to a later protocol version. When it returns, it must stay out
  until it is upgraded.
nodes: [n1, n2, n3]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: set}
      spec:
        mounts:
          - mountPoint: s3://data/
            name: data
            options: {fs.s3.endpoint: store.example, fs.s3.accessKeyId: made-up-id, fs.s3.accessKeySecret: made-up-key}
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: set}
      spec:
        replicas: 2
        master: {replicas: 3}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/ssd, quota: 64Mi}]}
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}
upgrade: {from_protocol: 2, at: 40s}
workload: {clients: 1, root: /data/work}
steps:
  - wait: 40s
  - terminate: {target: master/0, restart_after: 1s}
  - wait: 30s
  - terminate: {target: master/1, restart_after: 1s}
  - wait: 30s
  - freeze: {target: master/2, for: 90s}
  - wait: 45s
  - run: goosefs fsadmin journal quorum remove -domain MASTER -address set-master-2:26002
  - wait: 90s
  - run: goosefs fsadmin journal quorum info -domain MASTER
  - expect: {output: {contains: ["Quorum size\t: 2"]}}
verdict: by_budget
seed: 1
