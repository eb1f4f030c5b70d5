# yaml-language-server: $schema=schema.json
name: goosefs-on-a-directory
about: >-
  Clients edit and rename files over a local directory, as with `stormglass up --store DIR`. Its disk fills up, fails its syncs and
  loses power with the masters. Every closed file gets there and stays.

nodes: [node-a, node-b, node-c]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: hbase}
      spec:
        mounts:
          - {mountPoint: "file:///srv/data", name: data}
  - manifests/goosefs/runtime.yaml
under_stores:
  - url: file:///srv/data/
    files:
      - {path: notes.txt, size: 3000}
      - {path: images/big, size: 300000}

workload:
  clients: 2
  programs: [edits]
  root: /data/work
  think_time: {min: 100ms, max: 900ms}

steps:
  - wait: 10s
  - disk_full: {target: store-disk, for: 10s}
  - wait: 15s
  - disk_error: {target: store-disk, on: sync, odds: 1/2, for: 10s}
  - wait: 15s
  - overwrite: {target: store-disk, files: 1}
  - power_loss: {target: masters, restart_after: 2s}
  - wait: 30s

verdict: unavailable
