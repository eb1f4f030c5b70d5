# yaml-language-server: $schema=schema.json
name: alluxio-of-a-team
about: >-
  A dataset in its own namespace, on tainted nodes. Its FUSE pod starts on demand and recovers from a crash. A deleted runtime
  stays until its last reader is gone.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes:
  by_hand: true
  fuse_recovery: true
  nodes:
    10.0.1.15: {labels: {fuse: "yes"}}
  files: [manifests/team/namespace.yaml, manifests/team/reader.yaml]
manifests: [manifests/team/dataset.yaml, manifests/team/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 113895}
      - {path: RELEASENOTES.md, size: 66743}

workload: {clients: 0}

steps:
  - run: kubectl taint node 10.0.1.2 10.0.1.10 10.0.1.15 team=search:NoSchedule
  - run: kubectl create -f namespace.yaml
  - run: kubectl create -f dataset.yaml -f runtime.yaml
  - wait: 100s
  - run: {command: "kubectl get dataset,pod -n team", name: bound}
  - expect: {output: {contains: [Bound, hbase-worker-1], lacks: [NotBound, Pending, hbase-fuse]}}
  - run: kubectl create -f reader.yaml
  - wait: 40s
  - run: {command: "kubectl get pod -n team -o wide | grep -v master | grep -v worker | awk '{print $1, $3, $7}'", name: where a fuse may run}
  - expect: {output: {contains: [reader Running 10.0.1.15, hbase-fuse], lacks: [10.0.1.2, 10.0.1.10]}}
  - run: "kubectl delete pod -n team $(kubectl get pod -n team | awk '/hbase-fuse/ {print $1}')"
  - wait: 40s
  - run: {command: kubectl exec -n team reader -- ls /data/hbase, name: back again}
  - expect: {output: {contains: [CHANGES.md], lacks: [Transport]}}
  - run: {command: "kubectl describe dataset hbase -n team | tail -n 3", name: told}
  - expect: {output: {contains: [FuseRecoverSucceed]}}
  - run: kubectl delete pod reader -n team
  - wait: 60s
  - run: {command: kubectl get pod -n team, name: nobody reads}
  - expect: {output: {contains: [hbase-worker-0], lacks: [hbase-fuse]}}
  - run: kubectl create -f reader.yaml
  - wait: 40s
  - run: kubectl delete alluxioruntime hbase -n team --wait=false
  - wait: 60s
  - run: {command: kubectl exec -n team reader -- ls /data/hbase, name: deleted in use}
  - expect: {output: {contains: [CHANGES.md]}}
  - run: kubectl delete pod reader -n team
  - run: kubectl wait --for=delete alluxioruntime/hbase -n team --timeout=120s
  - wait: 40s
  - run: {command: "kubectl get dataset,pod -n team", name: gone}
  - expect: {output: {contains: [NotBound], lacks: [hbase-worker]}}
  - run: kubectl create -f runtime.yaml
  - wait: 100s
  - run: {command: kubectl get dataset -n team, name: bound anew}
  - expect: {output: {contains: [Bound], lacks: [NotBound]}}
