# yaml-language-server: $schema=../schema.json
name: planted-edits-read-rotten-bytes
about: >-
  Planted: a worker serves blocks without verifying them. The client that edits files in place reads bytes that its model does not have.

nodes: [node-a, node-b, node-c]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: hbase}
      spec:
        mounts:
          - mountPoint: s3://bucket/data
            name: data
            options:
              fs.s3.endpoint: store
              fs.s3.accessKeyId: made-up-id
              fs.s3.accessKeySecret: made-up-key
              alluxio.underfs.object.store.breadcrumbs.enabled: "true"
  - ../manifests/goosefs/runtime.yaml
under_stores:
  - url: s3://bucket/data/
    endpoint: store
    files:
      - {path: big, size: 300000}
      - {path: dir/big, size: 300000}

workload:
  clients: 1
  programs: [edits]
  root: /data/work
  think_time: {min: 20ms, max: 400ms}
  mix: {mkdir: 1, create: 0, rename: 0, delete: 0, list: 1, stat: 1, read: 0}

steps:
  - wait: 10s
  - bit_rot: workers
  - wait: 10s

verdict: {violation: [ProgramBroken]}
planted: unverified-block
