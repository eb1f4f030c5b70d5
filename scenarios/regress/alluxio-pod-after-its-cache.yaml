# yaml-language-server: $schema=../schema.json
name: alluxio-pod-after-its-cache
about: >-
  Found by a storm. A pod asks for a dataset whose claim went with its runtime. It waits for ever, which keeps nobody from deleting the
  dataset, and it is no leftover of the cache.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes: {by_hand: true, files: [../manifests/alluxio/nginx.yaml]}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 1290000}]

workload: {clients: 0}
verdict: by_budget

steps:
  - run: kubectl create -f dataset.yaml -f runtime.yaml
  - wait: 40s
  - run: kubectl delete -f runtime.yaml
  - run: kubectl create -f nginx.yaml
  - run: kubectl delete -f dataset.yaml
