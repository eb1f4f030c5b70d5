# yaml-language-server: $schema=schema.json
name: jindo-two-pods-race-for-the-disk
about: >-
  A pod on another node claims the master's metadata disk, and waits with upstream's error. When the master moves to a third node,
  either may get the disk first. The master has it in the end.

nodes: [cn-beijing.192.168.0.1, cn-beijing.192.168.0.2, cn-beijing.192.168.0.3]
kubernetes:
  by_hand: true
  storage_classes: [alicloud-disk-topology-alltype]
  nodes:
    cn-beijing.192.168.0.1: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.2: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.3: {zone: cn-beijing-a, memory: 64Gi}
  files:
    - manifests/jindo/pvc.yaml
    - manifests/jindo/secret.yaml
    - manifests/jindo/pod.yaml
    - manifests/jindo/inspector.yaml
manifests: [manifests/jindo/dataset.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files: # 531.89 MiB
      - {path: CHANGES.md, size: 1138950}
      - {path: RELEASENOTES.md, size: 667430}
      - {path: api_compare_2.3.4_to_2.3.5RC1.html, size: 29213}
      - {path: hbase-2.3.5-bin.tar.gz, size: 275500000}
      - {path: hbase-2.3.5-client-bin.tar.gz, size: 243100000}
      - {path: hbase-2.3.5-src.tar.gz, size: 37292000}

workload: {clients: 0}
verdict: unavailable # one master: without its disk nobody serves

steps:
  - run: kubectl create -f pvc.yaml
  - run: kubectl create -f secret.yaml
  - run: kubectl create -f dataset.yaml
  - wait: 120s
  - run: {command: kubectl get dataset, name: bound}
  - expect: {output: {contains: [Bound, 24.00GiB]}}
  - run: kubectl create -f inspector.yaml
  - wait: 30s
  - run: {command: kubectl get pod inspector, name: waits}
  - expect: {output: {contains: [0/1, ContainerCreating]}}
  - run: {command: kubectl describe pod inspector, name: why}
  - expect: {output: {contains: ["Multi-Attach error for volume", "Volume is already used by pod(s) demo-jindofs-master-0"]}}
  - run: "master_node=$(kubectl get pod -o wide | awk '/demo-jindofs-master-0/ {print $7}')"
  - run: kubectl cordon $master_node && kubectl delete pod demo-jindofs-master-0
  - wait: 60s
  - run: {command: kubectl get pod -o wide, name: the race}
  - run: kubectl uncordon $master_node
  - run: kubectl delete -f inspector.yaml
  - wait: 90s
  - run: {command: kubectl get pod demo-jindofs-master-0, name: the master has it}
  - expect: {output: {contains: [1/1, Running]}}
  - run: kubectl create -f pod.yaml
  - wait: 40s
  - run: {command: kubectl exec -it nginx -- ls /data, name: listing}
  - expect: {output: {contains: [hbase-2.3.5-src.tar.gz]}}
  - wait: 30s
