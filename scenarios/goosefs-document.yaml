# yaml-language-server: $schema=schema.json
name: goosefs-document
about: >-
  The GooseFS guide: a Dataset and a GooseFSRuntime created with kubectl, nine pods, all phases Ready, one leader.

nodes: [192.168.1.145, 192.168.1.146, 192.168.1.147]
kubernetes: {fluid: goosefs, version: v1.18.4-tke.13, by_hand: true}
manifests:
  - manifests/goosefs/dataset.yaml
  - manifests/goosefs/runtime.yaml
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: # 550.82 MiB
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}
      - {path: hbase-2.4.14-bin.tar.gz, size: 283900000}
      - {path: hbase-2.4.14-client-bin.tar.gz, size: 255300000}
      - {path: hbase-2.4.14-src.tar.gz, size: 36300000}
      - {path: hbase-2.4.14.pom, size: 108632}

parameters:
  master: {block_size: 1Mi}

workload: {clients: 0}

steps:
  - run: kubectl get pod -n fluid-system
  - expect: {output: {contains: [goosefsruntime-controller-, csi-nodeplugin-fluid-, 2/2, dataset-controller-]}}
  - run: kubectl get nodes
  - expect: {output: {contains: [192.168.1.145, Ready, v1.18.4-tke.13]}}
  - run: kubectl create -f dataset.yaml
  - expect: {output: {contains: [dataset.data.fluid.io/hbase created]}}
  - run: kubectl create -f runtime.yaml
  - expect: {output: {contains: [goosefsruntime.data.fluid.io/hbase created]}}
  - wait: 120s
  - run: {command: kubectl get pod, name: pods}
  - expect: {output: {contains: [hbase-fuse-, hbase-master-0, hbase-master-1, hbase-master-2, hbase-worker-], lacks: [Pending, 0/1]}}
  - run: {command: kubectl get goosefsruntime hbase, name: runtime}
  - expect: {output: {contains: [MASTER PHASE, WORKER PHASE, FUSE PHASE, Ready], lacks: [NotReady, PartialReady]}}
  - run: {command: kubectl exec -ti hbase-master-0 -- goosefs fs masterInfo, name: masters}
  - expect: {output: {contains: ["current leader master: hbase-master-", "All masters: [hbase-master-0:26000, hbase-master-1:26000, hbase-master-2:26000]"]}}
  - wait: 100s
