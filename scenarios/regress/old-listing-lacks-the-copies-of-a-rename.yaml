# yaml-language-server: $schema=../schema.json
name: old-listing-lacks-the-copies-of-a-rename
about: >-
  A bucket still lists a deleted object, so the rename of its directory fails. The listings do not show the copies that were made until then,
  and they must be removed all the same.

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
            options: {fs.s3.endpoint: store, fs.s3.accessKeyId: made-up-id, fs.s3.accessKeySecret: made-up-key}
  - ../manifests/goosefs/runtime.yaml
under_stores:
  - url: s3://bucket/data/
    endpoint: store
    files: [{path: dir/gone, size: 100}, {path: dir/kept, size: 200}]

workload: {clients: 0}

steps:
  - store_fails: {target: under_store/0, answers: stale, for: 20s}
  - run: goosefs fs rm /data/dir/gone
  - run: goosefs fs mv /data/dir /data/other || echo refused
  - expect: {output: {contains: [refused]}}
  - wait: 25s
  - run: goosefs fs loadMetadata /data
  - run: goosefs fs ls -R /data
  - expect: {output: {contains: [/data/dir/kept], lacks: [/data/other]}}
