# yaml-language-server: $schema=schema.json
name: alluxio-two-masters-warned
about: >-
  Fluid warns about an AlluxioRuntime with two masters, and sets it up. The cache is unavailable while either master is down.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes: {by_hand: true}
manifests: [manifests/alluxio/dataset.yaml, manifests/alluxio/runtime-with-two-masters.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}

workload: {clients: 0}
verdict: unavailable

steps:
  - run: kubectl create -f dataset.yaml -f runtime-with-two-masters.yaml
  - wait: 120s
  - run: {command: "kubectl describe alluxioruntime hbase | tail -n 1", name: warned}
  - expect: {output: {contains: [Warning, EvenMasters, 2 masters survive no more failures than 1]}}
  - run: {command: kubectl get dataset hbase, name: bound}
  - expect: {output: {contains: [Bound], lacks: [NotBound]}}
  - run: {command: kubectl exec hbase-master-0 -- alluxio fs masterInfo, name: masters}
  - expect: {output: {contains: ["Current leader master: hbase-master-"], lacks: [hbase-master-2]}}
  - run: kubectl cordon 10.0.1.2 && kubectl cordon 10.0.1.10 && kubectl cordon 10.0.1.15
  - delete_pod: follower
  - wait: 40s
  - run: {command: kubectl get pod, name: one waits}
  - expect: {output: {contains: [Pending]}, leader: absent}
  - run: kubectl uncordon 10.0.1.2 && kubectl uncordon 10.0.1.10 && kubectl uncordon 10.0.1.15
  - expect: {leader: present, within: 90s}
  - wait: 100s
  - run: {command: kubectl get pod, name: pods}
  - expect: {output: {contains: [hbase-master-0, hbase-master-1], lacks: [Pending, 0/2, 1/2]}}
