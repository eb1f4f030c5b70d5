# yaml-language-server: $schema=schema.json
name: jindo-node-loses-power
about: >-
  The master's node loses power, and after 340 s its pod is stuck in Terminating. Once the node is marked out of service, the pod
  moves to another node with its disk.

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
verdict: unavailable

steps:
  - run: kubectl create -f pvc.yaml
  - run: kubectl create -f secret.yaml
  - run: kubectl create -f dataset.yaml
  - wait: 120s
  - run: {command: kubectl get dataset, name: bound}
  - expect: {output: {contains: [Bound, 24.00GiB]}}
  - power_loss: master/0
  - wait: 60s
  - run: {command: kubectl get nodes, name: not ready}
  - expect: {output: {contains: [NotReady]}}
  - wait: 300s
  - run: {command: kubectl get pod demo-jindofs-master-0 -o wide, name: stuck}
  - expect: {output: {contains: [Terminating]}}
  - run: "dark_node=$(kubectl get pod -o wide | awk '/demo-jindofs-master-0/ {print $7}')"
  - run: kubectl taint node $dark_node node.kubernetes.io/out-of-service=nodeshutdown:NoExecute
  - wait: 120s
  - run: {command: kubectl get pod demo-jindofs-master-0 -o wide, name: elsewhere}
  - expect: {output: {contains: [1/1, Running]}}
  - wait: 60s
