# yaml-language-server: $schema=../schema.json
name: alluxio-namesake-behind-an-expired-watch
about: >-
  Found by a storm. A worker's pod is deleted and made anew while the scheduler's watch is expired. The scheduler must not take the new pod
  for the old one, which had its node.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes: {by_hand: true}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 1290000}]

workload: {clients: 0}
verdict: by_budget

steps:
  - run: kubectl create -f dataset.yaml -f runtime.yaml
  - wait: 90s
  - api_fails: {target: kube-scheduler, answers: expired, odds: 1/2, for: 20s}
  - run: kubectl delete pod hbase-worker-0 --force --grace-period=0
  - wait: 30s
  - api_fails: {target: kube-scheduler, answers: expired, odds: 1/2, for: 20s}
  - run: kubectl delete pod hbase-worker-1 --force --grace-period=0
  - wait: 30s
