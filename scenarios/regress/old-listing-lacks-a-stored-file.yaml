# yaml-language-server: $schema=../schema.json
name: old-listing-lacks-a-stored-file
about: >-
  A bucket's listings lack the files that were stored last. A rename and a delete of their directories must remove those objects too, or a
  later listing would bring the directories back.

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
    files: [{path: renamed/old, size: 100}, {path: deleted/old, size: 200}]

workload: {clients: 0}

steps:
  - store_fails: {target: under_store/0, answers: stale, for: 20s}
  - run: goosefs fs touch /data/renamed/new && goosefs fs touch /data/deleted/new
  - wait: 5s
  - run: goosefs fs mv /data/renamed /data/target
  - run: goosefs fs rm -R /data/deleted
  - wait: 20s
  - run: goosefs fs loadMetadata /data
  - run: goosefs fs ls -R /data
  - expect: {output: {contains: [/data/target/old, /data/target/new], lacks: [/data/renamed, /data/deleted]}}
