# yaml-language-server: $schema=../schema.json
name: alluxio-rollback-that-is-undone
about: >-
  A master refuses an old journal, and the operator puts the latest one back. A worker that restarted in between must not make it
  refuse that one too.

nodes: [node-a, node-b, node-c]
kubernetes: {storage_classes: [disk], nodes: {node-a: {zone: a}, node-b: {zone: a}, node-c: {zone: a}}}
manifests: [../manifests/alluxio/lone-master-on-a-claim.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: CHANGES.md, size: 90000}]}

workload: {clients: 0}
verdict: by_budget

steps:
  - wait: 10s
  - snapshot_volumes: {target: masters, name: old}
  - run: alluxio fs mkdir /results
  - wait: 10s
  - freeze: {target: worker/0, for: 4s}
  - kill: worker/1
  - kill: masters
  - snapshot_volumes: {target: masters, name: latest}
  - restore_volumes: {target: masters, name: old}
  - wait: 30s
  - kill: masters
  - restore_volumes: {target: masters, name: latest}
  - wait: 60s
  - run: alluxio fs ls /
  - expect: {output: {contains: [results]}}
