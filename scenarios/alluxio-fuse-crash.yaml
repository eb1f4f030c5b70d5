# yaml-language-server: $schema=schema.json
name: alluxio-fuse-crash
about: >-
  The FUSE process crashes during a copy, with the feature gate FuseRecovery off. It restarts at once, but both applications keep
  a dead mount until their pods are recreated.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes:
  by_hand: true
  nodes: # the applications are on the third, which caches nothing
    10.0.1.2: {labels: {cache: "yes"}}
    10.0.1.10: {labels: {cache: "yes"}}
  files: [manifests/alluxio/nginx-with-propagation.yaml, manifests/alluxio/copy-from-afar.yaml]
manifests: [manifests/alluxio/dataset.yaml, manifests/alluxio/runtime-on-cache-nodes.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: # a tenth of the document's
      - {path: CHANGES.md, size: 113895}
      - {path: RELEASENOTES.md, size: 66743}
      - {path: api_compare_2.3.4_to_2.3.5RC1.html, size: 2921}
      - {path: hbase-2.3.5-bin.tar.gz, size: 27530000}
      - {path: hbase-2.3.5-client-bin.tar.gz, size: 26350000}
      - {path: hbase-2.3.5-src.tar.gz, size: 3694104}
links:
  - {latency: {const: 20us}}
  - {from: node/2, to: [node/0, node/1], bandwidth: 2Mi}

workload: {clients: 0}

steps:
  - run: kubectl create -f dataset.yaml -f runtime-on-cache-nodes.yaml
  - wait: 100s
  - run: {command: kubectl get dataset hbase, name: bound}
  - expect: {output: {contains: [Bound], lacks: [NotBound]}}
  - run: kubectl create -f nginx-with-propagation.yaml
  - wait: 30s
  - run: {command: kubectl exec nginx-with-propagation -- ls /data/hbase, name: before}
  - expect: {output: {contains: [CHANGES.md]}}
  - run: kubectl create -f copy-from-afar.yaml
  - wait: 12s
  - run: {command: "kubectl exec $(kubectl get pod | awk '/fluid-copy-test/ {print $1}') -- ls hbase", name: in the copy}
  - expect: {output: {contains: [hbase-2.3.5-bin.tar.gz], lacks: [hbase-2.3.5-src.tar.gz]}}
  - kill: fuse/2
  - run: {command: kubectl exec nginx-with-propagation -- ls /data/hbase, name: at once}
  - expect: &broken {output: {contains: [Transport endpoint is not connected], lacks: [CHANGES.md]}}
  - run: {command: "kubectl logs $(kubectl get pod | awk '/fluid-copy-test/ {print $1}')", name: the copy fails}
  - expect: {output: {contains: ["cp: error reading '/data/hbase/hbase-2.3.5-bin.tar.gz': Transport endpoint is not connected"]}}
  - wait: 100s
  - run: {command: kubectl get pod, name: the fuse is back}
  - expect: {output: {contains: [hbase-fuse-, CrashLoopBackOff]}}
  - run: {command: kubectl exec nginx-with-propagation -- ls /data/hbase, name: two minutes later}
  - expect: *broken
  - run: {command: "kubectl logs $(kubectl get pod | awk '/fluid-copy-test/ {print $1}')", name: the copy fails again}
  - expect: *broken
  - run: kubectl delete pod nginx-with-propagation $(kubectl get pod | awk '/fluid-copy-test/ {print $1}') && kubectl create -f nginx-with-propagation.yaml
  - run: kubectl wait --for=condition=complete job/fluid-copy-test --timeout=200s
  - expect: {output: {contains: [condition met]}}
  - run: {command: "kubectl logs $(kubectl get pod | awk '/fluid-copy-test/ {print $1}')", name: the copy of another pod}
  - expect: {output: {contains: ["57757663\thbase\n"], lacks: ["cp:"]}}
  - run: {command: kubectl exec nginx-with-propagation -- ls /data/hbase, name: made again}
  - expect: {output: {contains: [CHANGES.md], lacks: [Transport]}}
