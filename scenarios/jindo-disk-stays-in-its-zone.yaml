# yaml-language-server: $schema=schema.json
name: jindo-disk-stays-in-its-zone
about: >-
  The only node in the zone of the metadata disk is cordoned. The master's pod cannot move to the other zone, and stays Pending
  with that reason until the node is uncordoned.

nodes: [cn-beijing.192.168.0.1, cn-beijing.192.168.0.2, cn-beijing.192.168.0.3]
kubernetes:
  by_hand: true
  storage_classes: [alicloud-disk-topology-alltype]
  nodes:
    cn-beijing.192.168.0.1: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.2: {zone: cn-beijing-b, memory: 64Gi}
    cn-beijing.192.168.0.3: {zone: cn-beijing-b, memory: 64Gi}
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
verdict: unavailable # one master: while it waits nobody serves

steps:
  - run: kubectl cordon cn-beijing.192.168.0.2 && kubectl cordon cn-beijing.192.168.0.3
  - run: kubectl create -f pvc.yaml
  - run: kubectl create -f secret.yaml
  - run: kubectl create -f dataset.yaml
  - wait: 40s
  - run: kubectl uncordon cn-beijing.192.168.0.2 && kubectl uncordon cn-beijing.192.168.0.3
  - wait: 80s
  - run: {command: kubectl get dataset, name: bound}
  - expect: {output: {contains: [Bound]}}
  - run: kubectl cordon cn-beijing.192.168.0.1
  - expect: {output: {contains: [node/cn-beijing.192.168.0.1 cordoned]}}
  - run: kubectl delete pod demo-jindofs-master-0
  - wait: 60s
  - run: {command: kubectl get pod demo-jindofs-master-0, name: waits}
  - expect: {output: {contains: [Pending]}}
  - run: {command: kubectl describe pod demo-jindofs-master-0, name: why}
  - expect: {output: {contains: ["0/3 nodes are available", "1 node(s) were unschedulable", "2 node(s) didn't match PersistentVolume's node affinity"]}}
  - run: kubectl uncordon cn-beijing.192.168.0.1
  - wait: 60s
  - run: {command: kubectl get pod demo-jindofs-master-0 -o wide, name: at home}
  - expect: {output: {contains: [1/1, Running, cn-beijing.192.168.0.1]}}
  - run: kubectl create -f pod.yaml
  - wait: 40s
  - run: {command: kubectl exec -it nginx -- ls /data, name: listing}
  - expect: {output: {contains: [hbase-2.3.5-src.tar.gz]}}
  - wait: 30s
