# yaml-language-server: $schema=schema.json
name: alluxio-worker-node-loses-power
about: >-
  One of two workers loses its node while an application reads. The runtime turns PartialReady, and its capacity shrinks after
  five minutes. Both recover when the node returns.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15, 10.0.1.20, 10.0.1.21]
kubernetes:
  by_hand: true
  nodes:
    10.0.1.2: {labels: {masters: "yes"}}
    10.0.1.10: {labels: {masters: "yes"}}
    10.0.1.15: {labels: {masters: "yes"}}
    # Without room for Fluid's own controllers, which stay on a dead node and keep no row.
    10.0.1.20: {labels: {cache: "yes"}, cpu: 0}
    10.0.1.21: {labels: {cache: "yes"}, cpu: 0}
  files: [manifests/alluxio/dataload.yaml, manifests/alluxio/reader.yaml]
manifests: [manifests/alluxio/dataset.yaml, manifests/alluxio/runtime-in-two-groups.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}

parameters:
  master: {block_size: 256Ki}

workload: {clients: 0}

steps:
  - run: kubectl create -f dataset.yaml -f runtime-in-two-groups.yaml
  - run: kubectl create -f dataload.yaml
  - run: kubectl wait --for=condition=complete dataload/hbase-load --timeout=200s
  - expect: {output: {contains: [condition met]}}
  - run: kubectl create -f reader.yaml
  - wait: 120s
  - run: {command: kubectl get dataset hbase, name: whole}
  - expect: {output: {contains: [1.88MiB, 4.00GiB, Bound]}, live_workers: 2}
  - power_loss: node/4
  - wait: 200s
  - run: {command: kubectl get nodes, name: the node is away}
  - expect: {output: {contains: [NotReady]}}
  - run: {command: kubectl get alluxioruntime hbase -o wide, name: one of two}
  - expect: {output: {contains: [PartialReady]}}
  - run: {command: kubectl logs reader --tail=3, name: the application reads on}
  - expect: {output: {contains: [/data/hbase/CHANGES.md], lacks: [error, cannot]}}
  - wait: 230s
  - run: {command: kubectl get dataset hbase, name: shrunk}
  - expect: {output: {contains: [2.00GiB, Bound]}, live_workers: 1}
  - run: {command: kubectl get pod -o wide, name: the pod cannot go}
  - expect: {output: {contains: [Terminating]}}
  - restart: node/4
  - wait: 200s
  - run: {command: kubectl get pod -o wide, name: two again}
  - expect: {output: {contains: [hbase-worker-0, hbase-worker-1], lacks: [Terminating, Pending, 0/2, 1/2]}, live_workers: 2}
  - run: {command: kubectl get alluxioruntime hbase -o wide, name: runtime}
  - expect: {output: {contains: [Ready], lacks: [NotReady, PartialReady]}}
  - run: {command: kubectl get dataset hbase, name: row}
  - expect: {output: {contains: [4.00GiB, Bound]}}
  - run: {command: "kubectl logs reader | grep -v e59ea158139b2ba1ead0745b8c9f9f26 | wc -l", name: reads that failed}
  - expect: {output: {contains: ["0\n"]}}
