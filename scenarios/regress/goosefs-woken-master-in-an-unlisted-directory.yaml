# yaml-language-server: $schema=../schema.json
name: goosefs-woken-master-in-an-unlisted-directory
about: >-
  The leader freezes while it deletes a directory that nobody has listed. Its successor stores a new `_SUCCESS` there, which the late
  delete must spare.

nodes: [n1, n2, n3, n4, n5]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - mountPoint: s3://data/
            name: data
            options: {fs.s3.endpoint: store.example, fs.s3.accessKeyId: made-up-id, fs.s3.accessKeySecret: made-up-key, goosefs.user.file.writetype.default: THROUGH}
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        master: {replicas: 5}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: []}
parameters: {schedule: fifo}
workload: {clients: 0, tail: 1s}
steps:
  - run: goosefs fs mkdir /data/out/sub
  - run: goosefs fs touch /data/out/sub/_SUCCESS
  - run: goosefs fs unmount /data
  - run: goosefs fs mount --option fs.s3.endpoint=store.example --option fs.s3.accessKeyId=made-up-id --option fs.s3.accessKeySecret=made-up-key --option goosefs.user.file.writetype.default=THROUGH /data s3://data/
  - moment: {says: "request store DELETE /data/out/sub/_SUCCESS", until_rewritten: /out/sub/_SUCCESS, then: {freeze: {target: leader, for: 5m}}}
  - run: goosefs fs rm -R /data/out
  - run: goosefs fs ls -R /data
  - run: goosefs fs loadMetadata -R /data
  - run: goosefs fs rm -R /data/out
  - run: goosefs fs mkdir /data/out/sub
  - run: goosefs fs touch /data/out/sub/_SUCCESS
  - run: goosefs fs rm /data/out/sub/_SUCCESS
  - run: goosefs fs touch /data/out/sub/_SUCCESS
  - wait: 10s
