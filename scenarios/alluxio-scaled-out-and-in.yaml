# yaml-language-server: $schema=schema.json
name: alluxio-scaled-out-and-in
about: >-
  A runtime is scaled from two workers to three and back. The newest worker is removed, with its cached blocks.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes:
  by_hand: true
  files: [manifests/alluxio/dataload.yaml]
manifests: [manifests/alluxio/dataset.yaml, manifests/alluxio/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1Mi}
      - {path: RELEASENOTES.md, size: 768Ki}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 256Ki}

parameters:
  master: {block_size: 64Ki, worker_timeout: 60s} # blocks enough for every worker

workload: {clients: 0}

steps:
  - run: kubectl create -f dataset.yaml -f runtime.yaml
  - wait: 100s
  - run: {command: kubectl get alluxioruntime hbase -o wide, name: two}
  - expect: {live_workers: 2}
  - run: {command: kubectl get dataset hbase, name: four gibibytes}
  - expect: {output: {contains: [4.00GiB, Bound]}}
  - run: kubectl scale alluxioruntime hbase --replicas=3
  - expect: {output: {contains: [alluxioruntime.data.fluid.io/hbase scaled]}}
  - run: "kubectl wait --for=jsonpath={.status.workerNumberReady}=3 alluxioruntime/hbase --timeout=120s"
  - expect: {output: {contains: [condition met]}}
  - run: {command: kubectl get alluxioruntime hbase -o wide, name: three}
  - run: {command: kubectl get pod, name: pods of three}
  - expect: {output: {contains: [hbase-worker-0, hbase-worker-1, hbase-worker-2], lacks: [Pending, 0/2, 1/2]}}
  - run: kubectl create -f dataload.yaml
  - run: kubectl wait --for=condition=complete dataload/hbase-load --timeout=200s
  - expect: {output: {contains: [condition met]}}
  - wait: 100s
  - run: {command: kubectl get dataset hbase, name: six gibibytes}
  - expect: {output: {contains: [2.00MiB, 6.00GiB, 100.0%, Bound]}}
  - run: kubectl scale alluxioruntime hbase --replicas=2
  - wait: 200s
  - run: {command: kubectl get alluxioruntime hbase -o wide, name: two again}
  - run: {command: kubectl get pod, name: pods of two}
  - expect: {output: {contains: [hbase-worker-0, hbase-worker-1], lacks: [hbase-worker-2]}, live_workers: 2}
  - run: {command: kubectl get dataset hbase, name: four gibibytes again}
  - expect: {output: {contains: [4.00GiB, Bound], lacks: [100.0%]}}
  - run: {command: "kubectl describe alluxioruntime hbase | tail -n 2", name: events}
  - expect:
      output:
        contains:
          - "Runtime scaled out. current replicas: 2, desired replicas: 3."
          - "Runtime scaled in. current replicas: 3, desired replicas: 2."
