# yaml-language-server: $schema=../schema.json
name: jindo-rollback-between-two-heartbeats
about: >-
  A lone master restarts on an old snapshot of its disk, and the workers' heartbeat interval is longer than its safe mode. They must hear of
  its last change, and tell it of that before it serves.

nodes: [cn-beijing.192.168.0.1, cn-beijing.192.168.0.2, cn-beijing.192.168.0.3]
kubernetes:
  by_hand: true
  storage_classes: [alicloud-disk-topology-alltype]
  nodes:
    cn-beijing.192.168.0.1: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.2: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.3: {zone: cn-beijing-a, memory: 64Gi}
  files:
    - ../manifests/jindo/pvc.yaml
    - ../manifests/jindo/secret.yaml
    - ../manifests/jindo/pod.yaml
manifests: [../manifests/jindo/dataset-read-write.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files: [{path: a, size: 1000}]
parameters:
  worker: {heartbeat: 50s}
workload: {clients: 0}
verdict: data_loss # the latest state of the disk is never put back

steps:
  - run: kubectl create -f pvc.yaml -f secret.yaml -f dataset-read-write.yaml -f pod.yaml
  - wait: 100s
  - snapshot_volumes: {target: masters, name: old}
  - run: kubectl exec nginx -- mkdir /data/results
  - wait: 2s
  - kill: masters
  - restore_volumes: {target: masters, name: old}
  - wait: 60s
  - run: kubectl exec nginx -- ls /data
  - expect: {output: {contains: ["ls: cannot access '/data'"]}}
