# yaml-language-server: $schema=../schema.json
name: alluxio-drain-lists-its-pods-once
about: >-
  A disruption budget holds up a drain. A pod that comes to the cordoned node later is not evicted, because `kubectl drain` lists the pods once.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes: {by_hand: true, files: [guarded.yaml, late.yaml]}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime.yaml]
inline_files:
  guarded.yaml: |
    apiVersion: v1
    kind: Pod
    metadata: {name: guarded, labels: {app: guarded}}
    spec: {nodeName: 10.0.1.15, containers: [{name: nginx, image: nginx}]}
    ---
    apiVersion: policy/v1
    kind: PodDisruptionBudget
    metadata: {name: guarded}
    spec: {minAvailable: 1, selector: {matchLabels: {app: guarded}}}
  late.yaml: |
    apiVersion: v1
    kind: Pod
    metadata: {name: late}
    spec: {nodeName: 10.0.1.15, containers: [{name: nginx, image: nginx}]}
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 1290000}]

workload: {clients: 0}
verdict: by_budget

steps:
  - run: kubectl create -f dataset.yaml -f runtime.yaml -f guarded.yaml
  - wait: 40s
  - drain: {target: 10.0.1.15, for: 3m}
  - run: kubectl create -f late.yaml
  - wait: 60s
  - run: kubectl get pods
  - expect: {output: {contains: [guarded, late]}}
  - run: kubectl delete pdb guarded
  - wait: 60s
  - run: kubectl get pods
  - expect: {output: {contains: [late], lacks: [guarded]}}
