# yaml-language-server: $schema=../schema.json
name: alluxio-old-journal-refused-twice
about: >-
  A lone master starts twice on an old journal and refuses it, so that journal reaches a higher term than the latest one. Putting the
  latest back loses nothing that was served.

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
  - kill: masters
  - snapshot_volumes: {target: masters, name: latest}
  - restore_volumes: {target: masters, name: old}
  - wait: 10s
  - delete_pod: masters
  - wait: 60s
  - kill: masters
  - restore_volumes: {target: masters, name: latest}
  - wait: 60s
  - run: alluxio fs ls /
  - expect: {output: {contains: [results]}}
