# yaml-language-server: $schema=../schema.json
name: goosefs-storm-on-kubernetes
about: >-
  Whatever the seed brings, upon a GooseFS cluster that Fluid formed, its nodes and the control plane of Kubernetes.

nodes: [node-a, node-b, node-c]
kubernetes: {fluid: goosefs, files: [../manifests/web/web-1.yaml, ../manifests/web/web-2.yaml]}
manifests: [../manifests/goosefs/dataset-with-two-mounts.yaml, ../manifests/goosefs/runtime-with-two-tiers.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}
      - {path: docs/index.html, size: 12000}
      - {path: docs/book/intro.html, size: 90000}
      - {path: old/2.4.12/CHANGES.md, size: 7000}
      - {path: old/2.4.13/CHANGES.md, size: 8000}
  - url: https://archive.example.org/spark/
    files:
      - {path: CHANGES.md, size: 21000}
      - {path: notes/april.txt, size: 3000}

workload:
  final_checks:
    - run: kubectl apply -f web-2.yaml
    - run: kubectl rollout status deployment web-front && kubectl rollout status daemonset web-agent && kubectl rollout status statefulset web-store
    - {run: kubectl get deployment web-front, contains: [web-front 3/3 3 3]}
    - {run: kubectl get daemonset web-agent, contains: [web-agent 3 3 3 3 3]}
    - {run: kubectl get deployment web-front -o yaml, contains: ["name: RELEASE_2"], lacks: [RELEASE_1]}
    - {run: kubectl get configmap web-settings -o json, contains: [release-2, only-in-2], lacks: [release-1, only-in-1]}
    - {run: kubectl get pod -l app=web-store --show-labels, contains: [web-store-0 1/1 Running, pod-name=web-store-0], lacks: [web-front]}
    - {run: "kubectl get pod web-store-0 -o 'jsonpath={.spec.containers[*].image}'", contains: ["nginx:1.22"]}
    - {run: kubectl describe pod web-store-0, contains: ["Status: Running", StatefulSet/web-store]}
    - {run: kubectl exec web-store-0 -- cat /settings/greeting /scratch/state, contains: [hello-, prepared]}
    - {run: kubectl label node node-a rack=one && kubectl get node -l rack=one, contains: [node-a Ready], lacks: [node-b]}
    - {run: kubectl cordon node-a && kubectl get node node-a && kubectl uncordon node-a, contains: [SchedulingDisabled]}
    - run: kubectl delete -f web-2.yaml --cascade=foreground
    - {run: kubectl get pod, contains: [hbase-master-0], lacks: [web-]}

storm:
  coverage: {runs: 95, files: 95, operations: 95}
  sessions:
    - [kubectl apply -f web-1.yaml, kubectl apply -f web-2.yaml, kubectl rollout restart daemonset web-agent]
