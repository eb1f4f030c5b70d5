# yaml-language-server: $schema=../schema.json
name: renamed-object-gets-another-etag
about: >-
  An object that was uploaded in parts gets another ETag when it is copied. After a rename, of the file or of its directory, in a
  bucket with versioning, it can still be read.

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
    files:
      - {path: big, size: 300000}
      - {path: dir/big, size: 300000}

workload: {clients: 1}

steps:
  - run: goosefs fs mv /data/big /data/moved
  - run: goosefs fs mv /data/dir /data/other
  - run: goosefs fs load /data/moved
  - run: goosefs fs load /data/other
  - expect: {output: {contains: [/data/other/big loaded]}}
