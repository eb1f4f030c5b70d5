# yaml-language-server: $schema=../schema.json
name: jindo-fuse-unmounted-by-its-twin
about: >-
  Two FUSE pods run on one node, as after a create whose answer the DaemonSet controller lost. The one that ends unmounts the path, which
  takes the other's mount. That process must exit and mount again, or no new pod on the node gets the volume.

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
    files: [{path: notes, size: 1000}]
workload: {clients: 0}

steps:
  - run: kubectl create -f pvc.yaml -f secret.yaml -f dataset-read-write.yaml -f pod.yaml
  - wait: 100s
  # The DaemonSet no longer counts this pod, and makes another that mounts over it.
  - run: kubectl label pod -l role=jindo-fuse role=twin --overwrite
  - expect: {output: {contains: [labeled]}}
  - wait: 30s
  - run: kubectl delete pod -l role=twin
  - run: kubectl delete -f pod.yaml
  - run: kubectl create -f pod.yaml
  - wait: 60s
  - run: kubectl exec nginx -- ls /data
  - expect: {output: {contains: [notes]}}
