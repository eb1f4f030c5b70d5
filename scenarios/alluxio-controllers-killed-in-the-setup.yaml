# yaml-language-server: $schema=schema.json
name: alluxio-controllers-killed-in-the-setup
about: >-
  Fluid's controllers are killed after each step of a dataset's setup, from its creation until it is bound. Each restarted
  controller resumes the setup.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes:
  by_hand: true
  files: [manifests/alluxio/nginx.yaml]
manifests: [manifests/alluxio/dataset.yaml, manifests/alluxio/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}
links:
  - {latency: {uniform: {min: 100us, max: 500us}}}
  - {from: nodes, to: kube-apiserver, latency: {const: 200ms}} # a step takes longer than to kill whoever takes it

workload: {clients: 0}

steps:
  - run: {command: "kubectl create -f dataset.yaml && kubectl delete pod -n fluid-system -l control-plane=dataset-controller --force --grace-period=0", name: dataset made}
  - run: "kubectl wait --for=jsonpath={.status.phase}=NotBound dataset/hbase --timeout=60s"
  - expect: {output: {contains: [condition met]}}
  - run: kubectl create -f runtime.yaml
  - run: {command: "kubectl wait --for=jsonpath={.metadata.finalizers} alluxioruntime/hbase --timeout=120s && kubectl delete pod -n fluid-system -l control-plane=alluxioruntime-controller --force --grace-period=0", name: adopted}
  - expect: {output: {contains: [condition met, force deleted]}}
  - run: kubectl wait --for=condition=ready pod -n fluid-system -l control-plane=alluxioruntime-controller --timeout=60s
  - run: {command: "kubectl wait --for=jsonpath={.status.masterPhase}=NotReady alluxioruntime/hbase --timeout=120s && kubectl delete pod -n fluid-system -l control-plane=alluxioruntime-controller --force --grace-period=0", name: masters installed}
  - expect: {output: {contains: [condition met, force deleted]}}
  - run: kubectl wait --for=condition=ready pod -n fluid-system -l control-plane=alluxioruntime-controller --timeout=60s
  - run: {command: "kubectl wait --for=jsonpath={.status.masterPhase}=Ready alluxioruntime/hbase --timeout=120s && kubectl delete pod -n fluid-system -l control-plane=alluxioruntime-controller --force --grace-period=0", name: masters ready}
  - expect: {output: {contains: [condition met, force deleted]}}
  - run: kubectl wait --for=condition=ready pod -n fluid-system -l control-plane=alluxioruntime-controller --timeout=60s
  - run: {command: "kubectl wait --for=jsonpath={.status.mountTime} alluxioruntime/hbase --timeout=120s && kubectl delete pod -n fluid-system -l control-plane=alluxioruntime-controller --force --grace-period=0", name: mounted}
  - expect: {output: {contains: [condition met, force deleted]}}
  - run: kubectl wait --for=condition=ready pod -n fluid-system -l control-plane=alluxioruntime-controller --timeout=60s
  - run: {command: "kubectl wait --for=jsonpath={.status.ufsTotal}=[Calculating] dataset/hbase --timeout=120s && kubectl delete pod -n fluid-system -l control-plane=alluxioruntime-controller --force --grace-period=0", name: files being counted}
  - expect: {output: {contains: [condition met, force deleted]}}
  - run: kubectl wait --for=condition=ready pod -n fluid-system -l control-plane=alluxioruntime-controller --timeout=60s
  - run: {command: "kubectl wait --for=jsonpath={.spec.replicas}=2 statefulset/hbase-worker --timeout=120s && kubectl delete pod -n fluid-system -l control-plane=alluxioruntime-controller --force --grace-period=0", name: workers scaled up}
  - expect: {output: {contains: [condition met, force deleted]}}
  - run: kubectl wait --for=condition=ready pod -n fluid-system -l control-plane=alluxioruntime-controller --timeout=60s
  - run: {command: "kubectl wait --for=jsonpath={.status.workerPhase}=Ready alluxioruntime/hbase --timeout=120s && kubectl delete pod -n fluid-system -l control-plane=alluxioruntime-controller --force --grace-period=0", name: workers ready}
  - expect: {output: {contains: [condition met, force deleted]}}
  - run: kubectl wait --for=condition=ready pod -n fluid-system -l control-plane=alluxioruntime-controller --timeout=60s
  - run: {command: "kubectl wait --for=jsonpath={.status.phase}=Bound dataset/hbase --timeout=120s && kubectl delete pod -n fluid-system -l control-plane=alluxioruntime-controller --force --grace-period=0", name: bound}
  - expect: {output: {contains: [condition met, force deleted]}}
  - run: kubectl wait --for=condition=ready pod -n fluid-system -l control-plane=alluxioruntime-controller --timeout=60s
  - wait: 220s # the count begins anew, and is told a round later
  - run: {command: kubectl get pod -n fluid-system, name: controllers}
  - run: {command: kubectl get pod, name: pods}
  - expect: {output: {contains: [hbase-master-0, hbase-master-1, hbase-master-2, hbase-worker-0, hbase-worker-1], lacks: [hbase-worker-2, Pending, 0/2, 1/2]}}
  - run: {command: kubectl get dataset hbase, name: row}
  - expect: {output: {contains: [1.88MiB, 0.00B, 4.00GiB, Bound], lacks: [NotBound]}}
  - run: {command: kubectl get alluxioruntime hbase -o wide, name: runtime}
  - expect: {output: {contains: [Ready], lacks: [NotReady, PartialReady]}}
  - run: kubectl create -f nginx.yaml
  - wait: 40s
  - run: {command: kubectl exec nginx -- ls /data/hbase, name: listing}
  - expect: {output: {contains: [CHANGES.md, RELEASENOTES.md]}}
