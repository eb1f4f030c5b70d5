# yaml-language-server: $schema=../schema.json
name: jindo-job-on-a-dead-mount
about: >-
  A Job's pod keeps the mount of a killed FUSE process, so all its attempts fail. The Job removes it minutes after the fault, which is the
  hazard `dead-fuse-mount` and no removal without a cause.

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
    - ../manifests/jindo/job-on-the-dataset.yaml
manifests: [../manifests/jindo/dataset-read-write.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files: [{path: notes, size: 1000}]
workload: {clients: 0}
verdict: by_budget

steps:
  - run: kubectl create -f pvc.yaml -f secret.yaml -f dataset-read-write.yaml -f pod.yaml
  - wait: 100s
  - run: kubectl create -f job-on-the-dataset.yaml
  - wait: 4s
  - kill: fuses
  - wait: 5s
  - restart: fuses
  - wait: 400s
  - run: kubectl get job copy -o yaml
  - expect: {output: {contains: [BackoffLimitExceeded]}}
