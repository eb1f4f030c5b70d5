# yaml-language-server: $schema=../schema.json
name: alluxio-uncordon-without-an-api-server
about: >-
  The API server is down when the nodes are to be uncordoned. The command is repeated after the heal, and only then can the second worker start.

nodes: [n1, n2]
kubernetes: {by_hand: true}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime-with-one-master.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 9}]

workload: {clients: 0}
seed: 0
verdict: by_budget

steps:
  - run: kubectl cordon n2
  - run: kubectl create -f dataset.yaml -f runtime-with-one-master.yaml
  - wait: 40s
  - kill: kube-apiserver
  - run: kubectl uncordon n2
