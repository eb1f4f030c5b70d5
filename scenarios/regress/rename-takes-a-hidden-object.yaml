# yaml-language-server: $schema=../schema.json
name: rename-takes-a-hidden-object
about: >-
  Found by a storm. A bucket has the keys `dir/f` and `dir/f/x`, and a listing shows only the directory. Renaming `dir` must
  remove both old objects, or the next listing would bring `dir` back.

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
    files: [{path: dir/f, size: 100}]
  - url: s3://bucket/data/dir/f/
    endpoint: store
    credentials: {keys: {id: made-up-id, secret: made-up-key}}
    files: [{path: x, size: 200}]

workload: {clients: 0}

steps:
  - run: goosefs fs mv /data/dir /data/other
  - wait: 5s
  - run: goosefs fs loadMetadata /data
  - run: goosefs fs ls /data
  - expect: {output: {contains: [/data/other], lacks: [/data/dir]}}
