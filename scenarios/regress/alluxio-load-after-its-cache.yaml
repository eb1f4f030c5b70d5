# yaml-language-server: $schema=../schema.json
name: alluxio-load-after-its-cache
about: >-
  Found by a storm. A user creates a DataLoad and a disruption budget after their dataset has gone. Nothing owns these objects, so they
  stay, and they are no leftovers of the cache.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes: {by_hand: true, files: [late.yaml]}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime.yaml]
inline_files:
  late.yaml: |
    apiVersion: data.fluid.io/v1alpha1
    kind: DataLoad
    metadata: {name: late}
    spec: {dataset: {name: hbase, namespace: default}}
    ---
    apiVersion: policy/v1
    kind: PodDisruptionBudget
    metadata: {name: late}
    spec: {minAvailable: 1, selector: {matchLabels: {release: hbase}}}
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 1290000}]

workload: {clients: 0}

steps:
  - run: kubectl create -f dataset.yaml -f runtime.yaml
  - wait: 40s
  - run: kubectl delete -f dataset.yaml -f runtime.yaml
  - run: kubectl create -f late.yaml
