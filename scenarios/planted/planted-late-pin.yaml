# yaml-language-server: $schema=../schema.json
name: planted-late-pin
about: >-
  Planted: a worker pins a written block with its next heartbeat only. The workers are small and full, the under-store is
  away for a while, and blocks that have no other copy are evicted.

nodes: [192.168.1.145, 192.168.1.146, 192.168.1.147]
kubernetes: {fluid: goosefs}
manifests:
  - ../manifests/jindo/secret.yaml
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata:
        name: demo
      spec:
        mounts:
          - mountPoint: oss://stormglass-demo/data
            name: data
            options:
              fs.oss.endpoint: oss-cn-beijing-internal.aliyuncs.com
              goosefs.user.file.writetype.default: ASYNC_THROUGH
            encryptOptions:
              - name: fs.oss.accessKeyId
                valueFrom: {secretKeyRef: {name: access-key, key: fs.oss.accessKeyId}}
              - name: fs.oss.accessKeySecret
                valueFrom: {secretKeyRef: {name: access-key, key: fs.oss.accessKeySecret}}
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata:
        name: demo
      spec:
        replicas: 3
        tieredstore:
          levels:
            - mediumtype: HDD
              path: /mnt/disk1
              quota: 4Mi
              high: "0.3"
              low: "0.1"
        master:
          replicas: 3
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files: [{path: CHANGES.md, size: 1138950}]

parameters:
  master: {block_size: 1Mi}
  worker: {heartbeat: 20s}

workload:
  clients: 4
  root: /data/work
  think_time: {min: 1s, max: 3s}
  tail: 5s
  paths: 100
  file_size: {min: 64Ki, max: 1Mi}
  mix: {mkdir: 0, create: 8, rename: 0, delete: 1, list: 0, stat: 1, read: 2}

steps:
  - wait: 2s
  - partition: {from: masters, to: under_stores, for: 40s}
  - wait: 40s

verdict: {violation: [EvictedUnpersisted]}
planted: late-pin
