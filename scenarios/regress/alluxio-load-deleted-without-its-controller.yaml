# yaml-language-server: $schema=../schema.json
name: alluxio-load-deleted-without-its-controller
about: >-
  Found by a hunt. A DataLoad is deleted while Fluid's controller is away, so its Job makes new pods for minutes. The command still explains
  their removal.

nodes: [n1, n2]
kubernetes: {files: [../manifests/alluxio/dataload.yaml]}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime-with-one-master.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 9}]

workload: {clients: 0}
verdict: by_budget

steps:
  - freeze: workers
  - run: kubectl create -f dataload.yaml
  - wait: 5s
  - run: kubectl scale deployment dataset-controller -n fluid-system --replicas=0
  - wait: 5s
  - run: kubectl delete -f dataload.yaml --wait=false
  - wait: 150s
  - run: kubectl scale deployment dataset-controller -n fluid-system --replicas=1
  - wait: 10s
