# yaml-language-server: $schema=schema.json
name: alluxio-writes-and-a-backup-restore
about: >-
  Clients write, the metadata is backed up, and the cache is deleted and created again from the backup. It has exactly the backup's files.

nodes: [10.0.1.2, 10.0.1.10]
kubernetes:
  by_hand: true
  files: [manifests/alluxio/databackup.yaml, manifests/alluxio/dataset-restored.yaml]
manifests: [manifests/alluxio/dataset-read-write.yaml, manifests/alluxio/runtime-with-one-master.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 90000}]

workload: {paths: 100}

steps:
  # A backup at local:// is written to the master's node.
  - run: kubectl cordon 10.0.1.10
  - run: kubectl create -f dataset-read-write.yaml -f runtime-with-one-master.yaml
  - wait: 30s
  - run: kubectl uncordon 10.0.1.10
  - wait: 60s
  - run: kubectl create -f databackup.yaml && kubectl wait databackup/hbase-backup --for=condition=Complete --timeout=60s
  - wait: 10s
  - run: kubectl delete -f dataset-read-write.yaml -f runtime-with-one-master.yaml
  - wait: 30s
  - run: kubectl create -f dataset-restored.yaml -f runtime-with-one-master.yaml
  - wait: 60s
