# yaml-language-server: $schema=../schema.json
name: alluxio-rollback-between-two-heartbeats
about: >-
  A lone master restarts on an old snapshot of its disk, and the workers' heartbeat interval is longer than its safe mode. They must hear of
  its last change, and tell it of that before it serves.

nodes: [node-a, node-b, node-c]
kubernetes: {storage_classes: [disk], nodes: {node-a: {zone: a}, node-b: {zone: a}, node-c: {zone: a}}}
manifests: [../manifests/alluxio/lone-master-on-a-claim.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: CHANGES.md, size: 90000}]}
parameters:
  worker: {heartbeat: 50s}
workload: {clients: 0}
verdict: data_loss # the latest state of the disk is never put back

steps:
  - wait: 100s
  - snapshot_volumes: {target: masters, name: old}
  - run: alluxio fs mkdir /results
  - wait: 2s
  - kill: masters
  - restore_volumes: {target: masters, name: old}
  - wait: 60s
  - run: alluxio fs ls /
  - expect: {output: {contains: ["is an old one"], lacks: [CHANGES.md]}}
