# yaml-language-server: $schema=../schema.json
name: goosefs-controller-that-failed-many-times
about: >-
  Found by a storm. A master's pod cannot be made again, and each change of the other pods is one more failure that doubles the controller's
  wait. It reaches client-go's 1,000 s: the upstream hazard `controller-backoff`.

nodes: [node-a, node-b, node-c]
kubernetes: {fluid: goosefs}
manifests: [../manifests/goosefs/dataset.yaml, ../manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}

workload: {clients: 0}
verdict: by_budget

steps:
  - api_fails: {target: kube-controller-manager, answers: error, for: 40s}
  - delete_pod: hbase-master-2
  - wait: 30s
  - run: kubectl label pod hbase-master-0 seen1=yes
  - run: kubectl label pod hbase-master-0 seen2=yes
  - run: kubectl label pod hbase-master-0 seen3=yes
  - run: kubectl label pod hbase-master-0 seen4=yes
  - run: kubectl label pod hbase-master-0 seen5=yes
  - run: kubectl label pod hbase-master-0 seen6=yes
  - wait: 150s
  - run: kubectl get pod
  - expect: {output: {lacks: [hbase-master-2]}}
