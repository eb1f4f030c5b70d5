# yaml-language-server: $schema=../schema.json
name: read-only-mount-at-the-root
about: >-
  No change can succeed below a read-only mount at `/`, which is no failure to recover. With metadata sync, a cached file that was
  replaced from outside is read in its new version.

nodes: [n1, n2, n3]
kubernetes: {}
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: set}
      spec:
        mounts: [{mountPoint: "https://data.example.org/set/", name: set, path: /}]
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: AlluxioRuntime
      metadata: {name: set}
      spec:
        replicas: 1
        properties: {alluxio.user.file.metadata.sync.interval: 10s}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - url: https://data.example.org/set/
    files: [{path: a.bin, size: 4Ki}]
workload: {clients: 0}
steps:
  - run: alluxio fs load /a.bin && alluxio fs ls /a.bin
  - expect: {output: {contains: ["100%"]}}
  - overwrite: {target: data.example.org, files: 1}
  - wait: 15s
  - run: alluxio fs ls /a.bin
  - expect: {output: {contains: [" 0%"]}}
