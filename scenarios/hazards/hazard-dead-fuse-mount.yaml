# yaml-language-server: $schema=../schema.json
name: hazard-dead-fuse-mount
about: >-
  A FUSE process is killed. Without Fluid's FuseRecovery the application's mount stays dead.

nodes: [node-a, node-b, node-c]
kubernetes: {files: [../manifests/alluxio/nginx.yaml]}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime-with-one-master.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 90000}]

workload: {clients: 0}
verdict: by_budget

steps:
  - run: kubectl create -f nginx.yaml
  - wait: 40s
  - kill: fuses
  - wait: 20s
