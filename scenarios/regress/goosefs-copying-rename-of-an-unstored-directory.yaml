# yaml-language-server: $schema=../schema.json
name: goosefs-copying-rename-of-an-unstored-directory
about: >-
  Masters of protocol version 1 rename by copying. A directory that the store lacks is renamed, and must not leave its parent there.

nodes: [n1, n2, n3]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts: [{mountPoint: "file:///srv/data/", name: data}]
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        master: {replicas: 3}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - {url: "file:///srv/data/", files: [{path: kept, size: 10}]}

upgrade: {from_protocol: 1, at: 60s}
workload: {clients: 0, tail: 1s}

steps:
  - run: goosefs fs mkdir /data/ring/0
  - run: goosefs fs mv /data/ring/0 /data/ring/1
  - run: goosefs fs unmount /data
  - run: goosefs fs mount /data file:///srv/data/
  - run: goosefs fs ls /data
  - expect: {output: {contains: [/data/kept], lacks: [/data/ring]}}
