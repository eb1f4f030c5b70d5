# yaml-language-server: $schema=schema.json
name: goosefs-worker-pod-deleted
about: >-
  A worker's pod is deleted under load. Its DaemonSet replaces it on the same node, and the leader and the runtime's status count
  three workers again.

nodes: [192.168.1.145, 192.168.1.146, 192.168.1.147]
kubernetes: {fluid: goosefs, version: v1.18.4-tke.13}
manifests: [manifests/goosefs/dataset.yaml, manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}

parameters:
  master: {block_size: 64Ki}

workload: {clients: 2}

steps:
  - wait: 30s
  - expect: {live_workers: 3}
  - run: {command: kubectl get pod -o wide, name: before}
  - expect: {output: {contains: [hbase-worker-]}}
  - delete_pod: worker
  - expect: {service: available, within: 20s}
  - wait: 10s
  - run: {command: kubectl get pod -o wide, name: after}
  - expect: {output: {contains: [hbase-worker-]}}
  - expect: {live_workers: 3, leader: unchanged, within: 30s}
  - wait: 100s
  - run: {command: "kubectl get pod | awk '/hbase-worker/ {print $2, $3, $4}'", name: workers}
  - expect: {output: {contains: ["1/1 Running 0\n1/1 Running 0\n1/1 Running 0\n"]}}
  - run: {command: kubectl get goosefsruntime hbase -o wide, name: runtime}
  - expect: {output: {contains: [Ready], lacks: [NotReady, PartialReady]}}
  - run: {command: kubectl get dataset hbase, name: row}
  - expect: {output: {contains: [5.59GiB, Bound]}}
