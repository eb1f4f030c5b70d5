# yaml-language-server: $schema=../schema.json
name: hazard-store-changed-first
about: >-
  A master has not told its version, so the journal has no intents yet. The bucket deletes an object, and the leader dies before the reply
  arrives. The file stays listed without its bytes.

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
    files: [{path: CHANGES.md, size: 90000}]

# Too far away to tell its version in time.
links: [{from: demo-master-2, to: masters, latency: {const: 400ms}}]

workload: {clients: 0}
verdict: by_budget

steps:
  - run: goosefs fs ls /data
  - run: goosefs fsadmin journal quorum elect -address demo-master-0:26002
  - wait: 10s
  - kill: {target: demo-master-2, restart_after: 60s}
  - degrade: {from: under_store/0, to: masters, direction: out, latency: {const: 4s}, for: 30s}
  - run: timeout 10 goosefs fs rm /data/CHANGES.md || true
  - kill: {target: leader, restart_after: 1s}
  - wait: 60s
