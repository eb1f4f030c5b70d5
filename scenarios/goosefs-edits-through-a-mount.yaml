# yaml-language-server: $schema=schema.json
name: goosefs-edits-through-a-mount
about: >-
  A client appends, overwrites, truncates and renames with the kernel's calls, over a bucket, while the leader, the workers and its
  own mount are killed. It reads only what it has written.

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
  - manifests/goosefs/runtime.yaml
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

steps:
  - wait: 20s
  - kill: {target: leader, restart_after: 10s}
  - expect: {leader: changed, within: 40s}
  - wait: 20s
  - kill: {target: workers, restart_after: 2s}
  - wait: 10s
  - kill: {target: fuses, restart_after: 1s}
