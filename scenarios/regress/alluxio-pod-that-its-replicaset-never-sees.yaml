# yaml-language-server: $schema=../schema.json
name: alluxio-pod-that-its-replicaset-never-sees
about: >-
  Found by a storm. A pod is created and deleted while its controller's watch is broken. The controller waits five minutes for the pod's
  event, as upstream's does. An oracle took that for a stall.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes: {fluid: v10}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 1290}]

workload: {clients: 0}
verdict: by_budget
seed: 0

steps:
  - api_fails: {target: kube-controller-manager, answers: expired, odds: 1/2, for: 20s}
  - wait: 3s
  - run: kubectl delete pod -n fluid-system -l control-plane=dataset-controller --force --grace-period=0
  - moment: {says: request api POST pods, within: 30s}
  - wait: 100ms
  - run: kubectl delete pod -n fluid-system -l control-plane=dataset-controller --force --grace-period=0
