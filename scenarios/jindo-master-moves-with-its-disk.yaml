# yaml-language-server: $schema=schema.json
name: jindo-master-moves-with-its-disk
about: >-
  The JindoRuntime guide: the master's node is tainted and its pod deleted. It restarts with its metadata disk on another node of
  the zone, and a new application lists the same data.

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
verdict: unavailable # one master: while it moves nobody serves

steps:
  - run: kubectl create -f pvc.yaml
  - expect: {output: {contains: ["persistentvolumeclaim/demo-jindo-master-meta created"]}}
  - run: kubectl create -f secret.yaml
  - expect: {output: {contains: ["secret/access-key created"]}}
  - run: kubectl create -f dataset.yaml
  - expect: {output: {contains: ["dataset.data.fluid.io/demo created", "jindoruntime.data.fluid.io/demo created"]}}
  - wait: 300s
  - run: {command: kubectl get dataset, name: bound}
  - expect: {output: {contains: [Bound, 24.00GiB, 0.0%]}}
  - run: kubectl create -f pod.yaml
  - wait: 60s
  - run: {command: kubectl exec -it nginx -- ls /data, name: first listing}
  - expect: {output: {contains: [hbase-2.3.5-bin.tar.gz, hbase-2.3.5-src.tar.gz]}}
  - run: {command: "master_node=$(kubectl get pod -o wide | awk '/demo-jindofs-master-0/ {print $7}')"}
  - run: kubectl taint node $master_node test-jindofs-master=reschedule:NoSchedule
  - expect: {output: {contains: [tainted]}}
  - run: kubectl delete pod demo-jindofs-master-0
  - expect: {output: {contains: ['pod "demo-jindofs-master-0" deleted']}}
  - wait: 120s
  - run: {command: kubectl get pod -o wide, name: moved}
  - run: kubectl delete -f pod.yaml && kubectl create -f pod.yaml
  - expect: {output: {contains: ['pod "nginx" deleted', pod/nginx created]}}
  - wait: 60s
  - run: {command: kubectl exec -it nginx -- ls /data, name: second listing}
  - expect: {output: {contains: [hbase-2.3.5-bin.tar.gz, hbase-2.3.5-src.tar.gz]}}
  - run: kubectl delete -f pod.yaml
  - run: kubectl taint node $master_node test-jindofs-master-
  - expect: {output: {contains: [untainted]}}
  - run: kubectl delete -f dataset.yaml
  - run: kubectl delete -f pvc.yaml
  - run: kubectl delete -f secret.yaml
