# yaml-language-server: $schema=../schema.json
name: jindo-writes-while-the-root-is-mounted
about: >-
  Clients persist files within milliseconds of a remount. The model must start from the bucket as it was at the mount.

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
  fuse_recovery: false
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
  clock:
    drift_ppm: 10000
    offset: 500ms
  disk:
    sync:
      max: 30ms
      min: 2ms
  master:
    worker_timeout: 1m
  raft:
    segment_size: 256Ki
workload:
  clients: 2
  file_size:
    max: 8Ki
    min: "0"
  mix:
    create: 8
    delete: 0
    list: 0
    mkdir: 3
    read: 2
    rename: 0
    stat: 0
  paths: 1000
  programs:
  - rewrites
  think_time:
    max: 400ms
    min: 50ms
limits:
  time: 1h
seed: 146
verdict: by_budget
steps:
- moment:
    says: create pod=
    then:
      disk_stall:
        for: 221ms
        target: leader
    within: 30s
- run: kubectl create -f secret.yaml
- run: kubectl create -f pvc.yaml
- run: kubectl create -f dataset-without-volume.yaml
- wait: 5s508ms
- run: kubectl create -f writer.yaml
- wait: 2s144ms
- run: kubectl delete -f writer.yaml --force --grace-period=0
- wait: 117ms
- run: kubectl create -f pod.yaml
- wait: 1s916ms
- run: kubectl create -f writer.yaml
- wait: 12s195ms
- moment:
    says: disk rename */snapshots/
    then:
      overwrite:
        files: 1
        target: oss-cn-beijing-internal.aliyuncs.com
    within: 30s
- wait: 5s559ms
- connect_fails:
    direction: both
    for: 177ms
    from: demo-jindofs-master-0
    how: refused
    to: all
- wait: 1s117ms
- moment:
    says: create pod=
    then:
      clock_jump:
        back: false
        by: 269ms
        target: cn-beijing.192.168.0.2
    within: 30s
- wait: 1s471ms
- overwrite:
    files: 1
    target: oss-cn-beijing-internal.aliyuncs.com
- wait: 429ms
- run: kubectl delete -f writer.yaml --force --grace-period=0
- wait: 9s341ms
- moment:
    "on": demo-jindofs-worker-0
    says: disk write */tmp/
    then:
      degrade:
        direction: both
        for: 204ms
        from: demo-jindofs-worker-0
        latency:
          uniform:
            max: 32ms
            min: 8ms
        to: oss-cn-beijing-internal.aliyuncs.com
    within: 30s
- wait: 2s469ms
- run: kubectl create -f writer.yaml
- wait: 2s106ms
- hold:
    direction: in
    for: 488ms
    from: demo-jindofs-worker-0
    to: demo-jindofs-master-0
- wait: 3s851ms
- connect_fails:
    direction: both
    for: 69ms
    from: leader
    how: dropped
    to: demo-jindofs-master-0
- wait: 841ms
- moment:
    "on": demo-jindofs-worker-0
    says: disk rename */blocks/
    then:
      disk_stall:
        for: 144ms
        target: demo-jindofs-worker-0
    within: 30s
- wait: 4s266ms
- overwrite:
    files: 2
    target: oss-cn-beijing-internal.aliyuncs.com
- wait: 6s430ms
- connect_fails:
    direction: both
    for: 112ms
    from: demo-jindofs-master-0
    how: dropped
    to:
    - demo-jindofs-fuse-0
    - demo-jindofs-fuse-1
    - demo-jindofs-fuse-2
- wait: 1s660ms
- run: kubectl delete -f writer.yaml --force --grace-period=0
- wait: 3s733ms
- run: kubectl create -f writer.yaml
- wait: 7s407ms
- degrade:
    direction: both
    for: 37s931ms
    from: kube-controller-manager
    latency:
      uniform:
        max: 8ms
        min: 2ms
    to: oss-cn-beijing-internal.aliyuncs.com
- wait: 6s621ms
- overwrite:
    files: 1
    target: oss-cn-beijing-internal.aliyuncs.com
- wait: 6s246ms
- disk_stall:
    for: 8s292ms
    target: demo-jindofs-worker-0
- wait: 3s227ms
- run: kubectl delete -f writer.yaml --force --grace-period=0
- wait: 6s627ms
- overwrite:
    files: 1
    target: oss-cn-beijing-internal.aliyuncs.com
- wait: 108ms
- moment:
    says: create pod=
    then:
      connect_fails:
        direction: both
        for: 89ms
        from: leader
        how: dropped
        to:
        - demo-jindofs-worker-0
        - demo-jindofs-worker-1
    within: 30s
- wait: 512ms
- power_loss:
    restart_after: 237ms
    target:
    - cn-beijing.192.168.0.1
    - cn-beijing.192.168.0.2
    - cn-beijing.192.168.0.3
- wait: 256ms
- run: kubectl create -f reader.yaml
- wait: 768ms
- run: kubectl create -f writer.yaml
- wait: 13s788ms
- degrade:
    burst:
      enter: 1/100
      exit: 1/10
    direction: both
    for: 59ms
    from: demo-jindofs-master-0
    to: demo-jindofs-master-0
