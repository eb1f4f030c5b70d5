# yaml-language-server: $schema=schema.json
name: jindo-disk-rolled-back
about: >-
  The metadata disk is restored from a snapshot that lacks acknowledged changes. JindoFS caches no metadata by default, so the mount
  still shows what the bucket has.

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
manifests: [manifests/jindo/dataset-read-write.yaml]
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
verdict: unavailable # one master

steps:
  - run: kubectl create -f pvc.yaml
  - run: kubectl create -f secret.yaml
  - run: kubectl create -f dataset-read-write.yaml
  - wait: 100s
  - run: kubectl get dataset
  - expect: {output: {contains: [Bound]}}
  - run: kubectl create -f pod.yaml
  - wait: 20s
  - run: kubectl exec -it nginx -- ls /data
  - expect: {output: {contains: [hbase-2.3.5-src.tar.gz]}}
  - snapshot_volumes: {target: masters, name: old}
  - run: kubectl exec -it nginx -- mkdir /data/results
  - run: kubectl exec -it nginx -- ls /data
  - expect: {output: {contains: [results]}}
  - wait: 60s
  - run: kubectl scale statefulset demo-jindofs-master --replicas=0
  - expect: {output: {contains: [scaled]}}
  - wait: 60s
  - restore_volumes: {target: masters, name: old}
  - run: kubectl scale statefulset demo-jindofs-master --replicas=1
  - wait: 60s
  - run: {command: kubectl get pod, name: pods}
  - run: {command: kubectl exec -it nginx -- ls /data, name: after the restore}
  - expect: {output: {contains: [CHANGES.md, results]}}
