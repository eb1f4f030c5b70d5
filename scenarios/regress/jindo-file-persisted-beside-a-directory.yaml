# yaml-language-server: $schema=../schema.json
name: jindo-file-persisted-beside-a-directory
about: >-
  A file is created before Fluid mounts the root again, and persisted after. A directory of its name in the bucket must not replace it.

nodes:
- cn-beijing.192.168.0.1
- cn-beijing.192.168.0.2
- cn-beijing.192.168.0.3
kubernetes:
  by_hand: true
  files:
  - ../manifests/jindo/secret.yaml
  - ../manifests/jindo/pod.yaml
  - ../manifests/disk/pvc.yaml
  - ../manifests/disk/writer.yaml
  - ../manifests/disk/reader.yaml
  - ../manifests/disk/job.yaml
  fluid: v10
  fuse_recovery: true
  nodes:
    cn-beijing.192.168.0.1:
      memory: 64Gi
      zone: cn-beijing-a
    cn-beijing.192.168.0.2:
      memory: 64Gi
      zone: cn-beijing-a
    cn-beijing.192.168.0.3:
      memory: 64Gi
      zone: cn-beijing-b
  storage_classes:
  - alicloud-disk-topology-alltype
manifests:
- ../manifests/jindo/dataset-without-volume.yaml
under_stores:
- credentials:
    secret:
      id: fs.oss.accessKeyId
      name: access-key
      secret: fs.oss.accessKeySecret
  endpoint: oss-cn-beijing-internal.aliyuncs.com
  files:
  - path: CHANGES.md
    size: "1138950"
  - path: RELEASENOTES.md
    size: "667430"
  - path: docs/index.html
    size: "12000"
  - path: docs/book/intro.html
    size: "90000"
  - path: old/2.4.12/CHANGES.md
    size: "7000"
  - path: old/2.4.13/CHANGES.md
    size: "8000"
  url: oss://stormglass-demo/data/
parameters:
  client:
    attribute_cache: 1s
  clock:
    drift_ppm: 0
    offset: 0s
  disk:
    sync:
      max: 200ms
      min: 10ms
  master:
    worker_timeout: 1m
  raft:
    keep_entries: 0
    segment_size: 256Ki
    snapshot_every: 20
  worker:
    heartbeat: 8s
workload:
  clients: 2
  file_size:
    max: 8Ki
    min: "0"
  mix:
    create: 4
    delete: 2
    list: 4
    mkdir: 0
    read: 0
    rename: 0
    stat: 3
  programs:
  - rewrites
  think_time:
    max: 700ms
    min: 20ms
limits:
  time: 1h
seed: 131
verdict: by_budget
steps:
- run: kubectl create -f secret.yaml
- run: kubectl create -f pvc.yaml
- run: kubectl create -f dataset-without-volume.yaml
- wait: 6s273ms
- run: kubectl create -f pod.yaml
- wait: 2s124ms
- run: kubectl exec nginx -- ls /data
- wait: 2s140ms
- run: kubectl create -f job.yaml
- wait: 1m9ms
- power_loss:
    restart_after: 51ms
    target:
    - cn-beijing.192.168.0.1
    - cn-beijing.192.168.0.2
    - cn-beijing.192.168.0.3
- wait: 273ms
- hold:
    direction: both
    for: 1s928ms
    from: leader
    to:
    - demo-jindofs-fuse-0
    - demo-jindofs-fuse-1
    - demo-jindofs-fuse-2
- wait: 33s987ms
- run: kubectl create -f pod.yaml
- wait: 3s968ms
- power_loss:
    restart_after: 538ms
    target:
    - cn-beijing.192.168.0.1
    - cn-beijing.192.168.0.2
    - cn-beijing.192.168.0.3
- wait: 129ms
- disk_error:
    for: 8s572ms
    odds: "1"
    "on": write
    target: leader
- wait: 934ms
- degrade:
    direction: in
    for: 3s604ms
    from: demo-jindofs-master-0
    latency:
      uniform:
        max: 256ms
        min: 64ms
    to: all
- wait: 10s163ms
