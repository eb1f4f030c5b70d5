# yaml-language-server: $schema=../schema.json
name: alluxio-storm-on-a-store
about: >-
  Random faults while files are edited, renamed and deleted in a small Alluxio cache over a bucket. The bucket ends with the same
  files as the cache.

nodes: [node-a, node-b, node-c]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata:
        name: demo
      spec:
        mounts:
          - mountPoint: s3://data/
            name: data
            options: {fs.s3.endpoint: s3.example.org, fs.s3.accessKeyId: made-up-id, fs.s3.accessKeySecret: made-up-key}
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: AlluxioRuntime
      metadata:
        name: demo
      spec:
        replicas: 2
        master:
          replicas: 3
        # Too small for all files, so that blocks are evicted and read again.
        tieredstore:
          levels:
            - {mediumtype: SSD, path: /mnt/ssd, quota: 400Ki}
under_stores:
  - url: s3://data/
    endpoint: s3.example.org
    files:
      - {path: CHANGES.md, size: 210000}
      - {path: docs/index.html, size: 12000}
      - {path: docs/book/intro.html, size: 190000}
      - {path: old/notes.txt, size: 70000}

workload:
  clients: 2
  root: /data/work
  programs: [rewrites, edits]
  file_size: {min: 0, max: 16Ki}

storm:
  vary: {sizes: true, length: true, stores: true, stored_files: true, versions: true}
  coverage: {runs: 95, files: 95, operations: 95}
