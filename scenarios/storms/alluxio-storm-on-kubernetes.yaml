# yaml-language-server: $schema=../schema.json
name: alluxio-storm-on-kubernetes
about: >-
  Random faults while an Alluxio cache is set up and used by applications, loads and copies.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes:
  by_hand: true
  files: [../manifests/alluxio/nginx.yaml, ../manifests/alluxio/app.yaml, ../manifests/alluxio/dataload.yaml,
    ../manifests/alluxio/databackup.yaml]
# Too small for all files, so that they are read from the under-store again and again.
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime-with-a-small-cache.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}
      - {path: docs/index.html, size: 12000}
      - {path: docs/book/intro.html, size: 90000}
      - {path: old/2.4.12/CHANGES.md, size: 7000}
      - {path: old/2.4.13/CHANGES.md, size: 8000}

# Small files: what is not persisted cannot be evicted.
workload:
  clients: 2
  file_size: {min: 0, max: 8Ki}
  final_checks:
    - files: [../transcripts/take-down.txt]

steps:
  - run: kubectl create -f runtime-with-a-small-cache.yaml
  - run: kubectl create -f dataset.yaml
storm:
  vary: {length: true, stores: true, stored_files: true, objects: true, versions: true}
  coverage: {runs: 95, files: 95, operations: 95}
  for: 120s
  commands:
    - kubectl rollout restart statefulset hbase-master
    - kubectl rollout restart statefulset hbase-worker
  sessions:
    - [kubectl create -f nginx.yaml, kubectl exec nginx -- ls /data/hbase, kubectl delete -f nginx.yaml --wait=false]
    - [kubectl create -f app.yaml, kubectl delete -f app.yaml --wait=false]
    - [kubectl create -f dataload.yaml, kubectl delete -f dataload.yaml --wait=false]
    - [kubectl create -f databackup.yaml, kubectl delete -f databackup.yaml --wait=false]
    - [kubectl scale alluxioruntime hbase --replicas=3, kubectl scale alluxioruntime hbase --replicas=2]
