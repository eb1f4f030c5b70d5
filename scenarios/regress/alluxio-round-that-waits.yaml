# yaml-language-server: $schema=../schema.json
name: alluxio-round-that-waits
about: >-
  Found by a storm. A master is back just after Fluid has counted it out, and the same round then waits half a minute to learn what clients
  read. The next one is due a minute and a half after that: the row lags as long as upstream's.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes: {fluid: v10}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 1290000}, {path: RELEASENOTES.md, size: 640000}]

workload: {clients: 0}
seed: 3 # who of the masters leads

steps:
  - wait: 84s
  - kill: {target: hbase-master-1, restart_after: 1s}
  - wait: 2s
  - kill: {target: hbase-master-1, restart_after: 10s} # that is the kubelet's pause after the second time
  - moment: {says: boot*report, within: 1m}
  - moment: {says: boot*report, within: 1m, then: {dns: {target: nodes, answers: silent, for: 50s}}}
  - wait: 4m
