# yaml-language-server: $schema=../schema.json
name: alluxio-restore-storm-on-kubernetes
about: >-
  Random faults while an Alluxio cache is restored from a backup of its metadata. The backup has pending uploads, and their files
  are overwritten before the restore.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes:
  by_hand: true
  files: [../manifests/alluxio/databackup.yaml, ../manifests/alluxio/dataset-with-a-bucket-restored.yaml, ../manifests/alluxio/nginx.yaml]
manifests: [../manifests/alluxio/dataset-with-a-bucket.yaml, ../manifests/alluxio/runtime-with-one-master.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1138950}
      - {path: RELEASENOTES.md, size: 667430}
      - {path: docs/index.html, size: 12000}
      - {path: docs/book/intro.html, size: 90000}
      - {path: old/2.4.12/CHANGES.md, size: 7000}
      - {path: old/2.4.13/CHANGES.md, size: 8000}
  - {url: "s3://results/", endpoint: s3.example.org, files: []}
parameters: {fault_wait: 2m}
# Small files: what is not persisted cannot be evicted.
workload:
  clients: 2
  root: /results/work
  programs: [rewrites]
  file_size: {min: 0, max: 8Ki}
  final_checks:
    - files: [../transcripts/take-down.txt]
steps:
  # A backup at local:// lies on the node of the master.
  - run: kubectl cordon 10.0.1.10 && kubectl cordon 10.0.1.15
  - run: kubectl create -f dataset-with-a-bucket.yaml -f runtime-with-one-master.yaml
  - wait: 60s
  - run: kubectl uncordon 10.0.1.10 && kubectl uncordon 10.0.1.15
  - wait: 35s
  - store_fails: {target: under_stores, answers: error, for: 15s}
  - wait: 5s
  - run: kubectl create -f databackup.yaml
  # Whoever got no backup there begins without one.
  - run: dataset=dataset-with-a-bucket.yaml
  - run: >-
      kubectl wait databackup/hbase-backup --for=condition=Complete --timeout=60s &&
      kubectl wait databackup/hbase-backup '--for=jsonpath={.status.infos.BackupLocationNodeName}=10.0.1.2' --timeout=1s &&
      dataset=dataset-with-a-bucket-restored.yaml
  - run: kubectl delete -f databackup.yaml
  - wait: 30s
  - run: kubectl delete -f dataset-with-a-bucket.yaml -f runtime-with-one-master.yaml
  - wait: 10s
  # Half a cache would be made beside one that has not gone yet.
  - run: kubectl get dataset hbase || kubectl get alluxioruntime hbase || kubectl create -f $dataset -f runtime-with-one-master.yaml
  - run: kubectl create -f nginx.yaml
storm:
  vary: {length: true, stores: true, stored_files: true, restores: true, objects: true}
  coverage: {runs: 95, files: 95, operations: 95, restores: 80}
  for: 120s
  sessions:
    - [kubectl delete -f nginx.yaml --wait=false, kubectl create -f nginx.yaml, kubectl exec nginx -- ls /data]
