# yaml-language-server: $schema=../schema.json
name: under-store-work-outlives-its-request
about: >-
  Far under-stores take longer to list and to rename a directory than a client waits for one attempt. The work goes on, and a retry
  gets its result.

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
          - {mountPoint: "http://mirror/pub", name: pub}
  - ../manifests/goosefs/runtime.yaml
under_stores:
  - url: s3://bucket/data/
    endpoint: store
    files:
      - {path: dir/0, size: 1}
      - {path: dir/1, size: 1}
      - {path: dir/2, size: 1}
      - {path: dir/3, size: 1}
      - {path: dir/4, size: 1}
      - {path: dir/5, size: 1}
      - {path: dir/6, size: 1}
      - {path: dir/7, size: 1}
      - {path: dir/8, size: 1}
      - {path: dir/9, size: 1}
      - {path: dir/10, size: 1}
      - {path: dir/11, size: 1}
      - {path: dir/12, size: 1}
      - {path: dir/13, size: 1}
      - {path: dir/14, size: 1}
      - {path: dir/15, size: 1}
      - {path: dir/16, size: 1}
  - url: http://mirror/pub/
    files:
      - {path: f0, size: 1}
      - {path: f1, size: 1}
      - {path: f2, size: 1}
      - {path: f3, size: 1}
      - {path: f4, size: 1}
      - {path: f5, size: 1}
      - {path: f6, size: 1}
      - {path: f7, size: 1}
      - {path: f8, size: 1}
      - {path: f9, size: 1}
      - {path: f10, size: 1}
      - {path: f11, size: 1}
      - {path: f12, size: 1}
      - {path: f13, size: 1}
      - {path: f14, size: 1}
      - {path: f15, size: 1}
      - {path: f16, size: 1}

links:
  - {to: under_stores, latency: {const: 1200ms}}
workload: {clients: 0}

steps:
  - run: goosefs fs ls /pub
  - expect: {output: {contains: [/pub/f16]}}
  - run: goosefs fs mv /data/dir /data/moved
  - run: goosefs fs ls /data/moved
  - expect: {output: {contains: [/data/moved/16]}}
