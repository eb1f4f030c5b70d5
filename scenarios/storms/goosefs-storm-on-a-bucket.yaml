# yaml-language-server: $schema=../schema.json
name: goosefs-storm-on-a-bucket
about: >-
  Random faults on a GooseFS cluster that uploads to a bucket in the background. The workers must keep every file until it is
  uploaded.

nodes: [node-a, node-b, node-c]
kubernetes:
  fluid: goosefs
  nodes: {node-a: {zone: z1}, node-b: {zone: z1}, node-c: {zone: z2}}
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
          - mountPoint: oss://stormglass-archive/2021
            name: archive
            readOnly: true
            options:
              fs.oss.endpoint: oss-cn-hangzhou-internal.aliyuncs.com
              fs.oss.accessKeyId: made-up-archive-id
              fs.oss.accessKeySecret: made-up-archive-key
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata:
        name: demo
      spec:
        replicas: 3
        tieredstore:
          levels:
            - mediumtype: SSD
              path: /mnt/ssd1,/mnt/ssd2
              quota: 1G
              high: "0.9"
              low: "0.7"
            - mediumtype: HDD
              path: /mnt/disk1
              quota: 2G
              high: "0.8"
              low: "0.5"
        master:
          replicas: 3
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}
      - {path: docs/index.html, size: 12000}
      - {path: docs/book/intro.html, size: 90000}
      - {path: old/2.4.12/CHANGES.md, size: 7000}
      - {path: old/2.4.13/CHANGES.md, size: 8000}
  - url: oss://stormglass-archive/2021/
    endpoint: oss-cn-hangzhou-internal.aliyuncs.com
    credentials: {keys: {id: made-up-archive-id, secret: made-up-archive-key}}
    files:
      - {path: CHANGES.md, size: 21000}
      - {path: notes/april.txt, size: 3000}

workload:
  root: /data/work
  final_checks:
    - files: [../transcripts/take-down.txt]

storm:
  vary: {sizes: true, length: true, stores: true, stored_files: true, objects: true, versions: true}
  coverage: {runs: 95, files: 95, operations: 95}
