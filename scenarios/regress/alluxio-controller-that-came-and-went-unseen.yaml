# yaml-language-server: $schema=../schema.json
name: alluxio-controller-that-came-and-went-unseen
about: >-
  Found by a storm. A pod of Fluid's controller is made and driven away while the watch of its ReplicaSet is expired. As upstream, the
  set waits five minutes to hear of it, and the dataset is bound that much later.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes: {by_hand: true}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 1290000}]

workload: {clients: 0}
seed: 4
verdict: by_budget

steps:
  - run: kubectl create -f dataset.yaml -f runtime.yaml
  - wait: 15s
  - run: kubectl cordon 10.0.1.2 && kubectl cordon 10.0.1.10 && kubectl cordon 10.0.1.15
  - api_fails: {target: kube-controller-manager, answers: expired, odds: 1/3, for: 1s}
  - run: kubectl delete pod -n fluid-system -l control-plane=alluxioruntime-controller --force --grace-period=0 --wait=false
  - wait: 200ms
  - run: kubectl delete pod -n fluid-system -l control-plane=alluxioruntime-controller --force --grace-period=0 --wait=false
  - run: kubectl uncordon 10.0.1.2 && kubectl uncordon 10.0.1.10 && kubectl uncordon 10.0.1.15
