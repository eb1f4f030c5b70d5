# yaml-language-server: $schema=../schema.json
name: goosefs-restore-storm
about: >-
  Random faults while the journals, the workers' disks or both are restored from a snapshot with pending uploads. The store keeps the
  objects that were written since.

nodes: [node-a, node-b, node-c]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata:
        name: demo
      spec:
        mounts:
          - mountPoint: https://archive.example.org/spark/
            name: spark
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata:
        name: demo
      spec:
        replicas: 2
        master:
          replicas: 3
        tieredstore:
          levels:
            - {mediumtype: SSD, path: /mnt/ssd, quota: 1G}
under_stores:
  - url: https://archive.example.org/spark/
    files:
      - {path: CHANGES.md, size: 21000}
      - {path: notes/april.txt, size: 3000}

workload:
  clients: 1
  programs: [rewrites, edits]
  file_size: {min: 1, max: 16Ki}

storm:
  vary: {sizes: true, stores: true, stored_files: true, restores: true}
  coverage: {runs: 95, files: 95, operations: 95, restores: 50}
