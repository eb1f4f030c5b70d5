# yaml-language-server: $schema=schema.json
name: goosefs-two-masters-refused
about: >-
  Fluid rejects a GooseFSRuntime with two masters, which tolerate no more failures than one. With three it is set up.

nodes: [192.168.1.145, 192.168.1.146, 192.168.1.147]
kubernetes:
  fluid: goosefs
  version: v1.18.4-tke.13
  by_hand: true
  files: [manifests/goosefs/runtime-with-two-masters.yaml]
manifests: [manifests/goosefs/dataset.yaml, manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}

workload: {clients: 0}

steps:
  - run: kubectl create -f dataset.yaml -f runtime-with-two-masters.yaml
  - expect: {output: {contains: [dataset.data.fluid.io/hbase created, goosefsruntime.data.fluid.io/hbase created]}}
  - wait: 60s
  - run: {command: "kubectl describe goosefsruntime hbase | tail -n 1", name: refused}
  - expect: {output: {contains: [Warning, EvenMasters, 2 masters survive no more failures than 1]}}
  - run: {command: "kubectl get pod,statefulset,daemonset", name: nothing made}
  - expect: {output: {contains: [No resources found]}}
  - run: {command: kubectl get dataset hbase, name: not bound}
  - expect: {output: {contains: [NotBound]}}
  - run: kubectl apply -f runtime.yaml
  - expect: {output: {contains: [goosefsruntime.data.fluid.io/hbase configured]}}
  - wait: 140s
  - run: {command: kubectl get pod, name: pods}
  - expect: {output: {contains: [hbase-master-0, hbase-master-1, hbase-master-2, hbase-worker-, hbase-fuse-], lacks: [Pending, 0/1]}}
  - run: {command: kubectl get dataset hbase, name: bound}
  - expect: {output: {contains: [Bound], lacks: [NotBound]}}
  - run: {command: kubectl get goosefsruntime hbase, name: runtime}
  - expect: {output: {contains: [Ready], lacks: [NotReady, PartialReady]}}
