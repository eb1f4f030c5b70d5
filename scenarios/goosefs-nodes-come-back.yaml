# yaml-language-server: $schema=schema.json
name: goosefs-nodes-come-back
about: >-
  A master's node loses power for a minute, and its journal survives on an emptyDir. Then another node loses the API server for a
  minute, and its kubelet reports its pods ready again.

nodes: [192.168.1.145, 192.168.1.146, 192.168.1.147]
kubernetes: {fluid: goosefs, version: v1.18.4-tke.13}
manifests:
  - manifests/goosefs/dataset.yaml
  - manifests/goosefs/runtime.yaml
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}

parameters:
  master: {block_size: 1Mi}

steps:
  - wait: 10s
  - power_loss: {target: node/1, restart_after: 60s}
  - wait: 2m
  - run: {command: kubectl get pod, name: after the power loss}
  - expect: {output: {contains: [hbase-master-0, hbase-master-1, hbase-master-2], lacks: [0/1, 1/2]}}
  - partition: {from: node/0, to: kube-apiserver, for: 60s}
  - wait: 90s
  - run: {command: kubectl get pod, name: after the silence}
  - expect: {output: {contains: [hbase-master-0, hbase-master-1, hbase-master-2], lacks: [0/1, 1/2]}}
