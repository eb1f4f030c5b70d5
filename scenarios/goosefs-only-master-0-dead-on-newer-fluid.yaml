# yaml-language-server: $schema=schema.json
name: goosefs-only-master-0-dead-on-newer-fluid
about: >-
  As goosefs-only-master-0-dead, on Fluid v1.0. The dataset stays Bound, so nothing shows that its figures are stale.

nodes: [192.168.1.145, 192.168.1.146, 192.168.1.147]
kubernetes:
  by_hand: true
  files: [manifests/alluxio/nginx.yaml, manifests/goosefs/dataload.yaml]
manifests: [manifests/goosefs/dataset.yaml, manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}

workload: {clients: 0}

steps:
  - run: kubectl create -f dataset.yaml -f runtime.yaml -f nginx.yaml
  - wait: 150s
  - run: {command: kubectl get dataset hbase, name: bound}
  - expect: {output: {contains: [1.88MiB, 0.00B, 0.0%, Bound], lacks: [NotBound]}}
  - run: kubectl cordon 192.168.1.145 && kubectl cordon 192.168.1.146 && kubectl cordon 192.168.1.147
  - run: kubectl delete pod hbase-master-0
  - wait: 60s
  - run: {command: kubectl get pod, name: master 0 waits}
  - expect: {output: {contains: [Pending, hbase-master-0]}, leader: present}
  - run: {command: "kubectl exec nginx -- md5sum /data/hbase/CHANGES.md /data/hbase/RELEASENOTES.md", name: the application reads}
  - expect: {output: {contains: [/data/hbase/CHANGES.md, /data/hbase/RELEASENOTES.md], lacks: [md5sum]}}
  - run: kubectl create -f dataload.yaml
  - wait: 120s
  - run: {command: "goosefs fsadmin report | grep 'Used Capacity'", name: what is cached}
  - expect: {output: {contains: [Used Capacity], lacks: [" 0B"]}}
  - run: {command: kubectl get dataset hbase, name: frozen}
  - expect: {output: {contains: [1.88MiB, 0.00B, 0.0%, Bound]}}
  - run: {command: kubectl get goosefsruntime hbase -o wide, name: runtime of a dead master 0}
  - expect: {output: {contains: [PartialReady]}}
  - run: {command: kubectl get dataload, name: the DataLoad waits}
  - expect: {output: {contains: [Pending]}}
  - run: kubectl uncordon 192.168.1.145 && kubectl uncordon 192.168.1.146 && kubectl uncordon 192.168.1.147
  - run: kubectl wait --for=condition=complete dataload/hbase-load --timeout=200s
  - expect: {output: {contains: [condition met]}}
  - wait: 120s
  - run: {command: kubectl get pod, name: pods}
  - expect: {output: {contains: [hbase-master-0, hbase-worker-, hbase-fuse-], lacks: [Pending]}}
  - run: {command: kubectl get dataset hbase, name: true again}
  - expect: {output: {contains: [1.88MiB, Bound], lacks: [0.00B]}}
  - run: {command: kubectl get goosefsruntime hbase -o wide, name: runtime}
  - expect: {output: {contains: [Ready], lacks: [NotReady, PartialReady]}}
