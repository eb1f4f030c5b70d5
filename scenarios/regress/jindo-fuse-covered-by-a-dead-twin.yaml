# yaml-language-server: $schema=../schema.json
name: jindo-fuse-covered-by-a-dead-twin
about: >-
  Found by a storm. Three FUSE pods run on one node, and the two newer ones end. The first to end unmounts the other's mount, and its own
  dead mount then covers the one that works. Our Fluid does not repair that, so the harness unmounts it as an operator would.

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
verdict: by_budget
seed: 1

steps:
  - run: kubectl create -f pvc.yaml -f secret.yaml -f dataset-read-write.yaml -f pod.yaml
  - wait: 170s
  # The DaemonSet no longer counts a relabelled pod, and makes another that mounts over it.
  - run: kubectl label pod -l role=jindo-fuse role=twin --overwrite
  - expect: {output: {contains: [labeled]}}
  - wait: 30s
  - run: kubectl label pod -l role=jindo-fuse role=second --overwrite
  - wait: 30s
  # The `preStop` hook of the second pod unmounts the third pod's mount.
  - run: kubectl delete pod -l role=second --wait=false
  - wait: 100ms
  # The DaemonSet adopts the oldest pod again, and deletes the third before its container restarts.
  - run: kubectl label pod -l role=twin role=jindo-fuse --overwrite
  - wait: 30s
