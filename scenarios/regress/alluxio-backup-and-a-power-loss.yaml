# yaml-language-server: $schema=../schema.json
name: alluxio-backup-and-a-power-loss
about: >-
  Found by a storm. The node that holds a complete backup loses its power. The backup is still there, with its name, and a new master
  begins from it.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes:
  by_hand: true
  files: [../manifests/alluxio/databackup.yaml, ../manifests/alluxio/dataset-restored.yaml]
manifests: [../manifests/alluxio/dataset-read-write.yaml, ../manifests/alluxio/runtime-with-one-master.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1138950}

workload: {clients: 0}
seed: 2
verdict: by_budget

steps:
  - run: kubectl cordon 10.0.1.10 && kubectl cordon 10.0.1.15
  - run: kubectl create -f dataset-read-write.yaml -f runtime-with-one-master.yaml
  - wait: 60s
  - run: kubectl uncordon 10.0.1.10 && kubectl uncordon 10.0.1.15
  - run: kubectl create -f databackup.yaml && kubectl wait databackup/hbase-backup --for=condition=Complete --timeout=90s
  - expect: {output: {contains: [condition met]}}
  - run: kubectl delete -f databackup.yaml -f dataset-read-write.yaml -f runtime-with-one-master.yaml
  - power_loss: {target: 10.0.1.2, restart_after: 1s}
  - wait: 10s
  - run: kubectl create -f dataset-restored.yaml -f runtime-with-one-master.yaml
