# yaml-language-server: $schema=../schema.json
name: goosefs-reset-while-no-name-resolves
about: >-
  The nodes lose the API server, so the masters lose their DNS records. After a reset they cannot connect again, and a leader is due
  only once the records are back.

nodes: [node-a, node-b, node-c]
kubernetes: {fluid: goosefs}
manifests: [../manifests/goosefs/dataset.yaml, ../manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}

parameters:
  raft: {heartbeat: 400ms, election_timeout: {min: 1200ms, max: 2400ms}}
workload: {tail: 0s}
verdict: by_budget

steps:
  - wait: 10s
  - connect_fails: {from: all, to: kube-apiserver, how: refused}
  - reset_connections: {from: all, to: kube-apiserver}
  - wait: 200s
  - reset_connections: {from: masters, to: masters}
  - wait: 10s
