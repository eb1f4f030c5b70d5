# yaml-language-server: $schema=schema.json
name: alluxio-backup-and-restore
about: >-
  A DataBackup writes the master's metadata to its node. The dataset and runtime are deleted and restored from the backup, with
  the entries that only the cache had.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes:
  by_hand: true
  files: [manifests/alluxio/databackup.yaml, manifests/alluxio/nginx.yaml, manifests/alluxio/dataset-restored.yaml]
manifests: [manifests/alluxio/dataset-read-write.yaml, manifests/alluxio/runtime-with-one-master.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1138950}
      - {path: RELEASENOTES.md, size: 667430}
links:
  - {latency: {const: 20us}}
  - {to: under_stores, latency: {const: 4ms}, bandwidth: 14Mi}

workload: {clients: 0}

steps:
  # A backup at local:// lies on the node of the master.
  - run: kubectl cordon 10.0.1.10 && kubectl cordon 10.0.1.15
  - run: kubectl create -f dataset-read-write.yaml -f runtime-with-one-master.yaml
  - wait: 60s
  - run: kubectl uncordon 10.0.1.10 && kubectl uncordon 10.0.1.15
  - wait: 100s
  - run: {command: kubectl get pod -o wide, name: pods}
  - run: kubectl create -f nginx.yaml
  - wait: 40s
  - run: kubectl exec nginx -- mkdir /data/results
  - run: kubectl exec nginx -- ls /data
  - expect: {output: {contains: [hbase, results]}}
  - run: kubectl create -f databackup.yaml
  - wait: 40s
  - run: {command: kubectl get databackup, name: backup}
  - expect: {output: {contains: [hbase-backup, Complete, "local:///var/backups/", 10.0.1.2]}}
  - run: kubectl delete -f nginx.yaml
  - run: kubectl delete -f dataset-read-write.yaml -f runtime-with-one-master.yaml
  - wait: 60s
  - run: kubectl get dataset
  - expect: {output: {lacks: [hbase]}}
  - run: kubectl create -f dataset-restored.yaml -f runtime-with-one-master.yaml
  - wait: 160s
  - run: {command: kubectl get dataset, name: restored}
  - expect: {output: {contains: [hbase, 1.72MiB, Bound]}}
  - run: kubectl create -f nginx.yaml
  - wait: 40s
  - run: {command: kubectl exec nginx -- ls /data, name: listing}
  - expect: {output: {contains: [hbase, results]}}
