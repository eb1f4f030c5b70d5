# yaml-language-server: $schema=../schema.json
name: alluxio-worker-ends-while-it-keeps-a-block
about: >-
  A worker ends after it has marked a cached block as written, and before it has synced that mark.
  It has promised nothing, so its successor may register with that block.
nodes:
- node-a
- node-b
- node-c
manifests:
- inline: |
    apiVersion: data.fluid.io/v1alpha1
    kind: Dataset
    metadata:
      name: demo
    spec:
      mounts:
      - mountPoint: s3://data/
        name: data
        options:
          alluxio.user.file.writetype.default: ASYNC_THROUGH
          fs.s3.accessKeyId: made-up-id
          fs.s3.accessKeySecret: made-up-key
          fs.s3.endpoint: s3.example.org
- inline: |
    apiVersion: data.fluid.io/v1alpha1
    kind: AlluxioRuntime
    metadata:
      name: demo
    spec:
      master:
        replicas: 3
      replicas: 2
      tieredstore:
        levels:
        - mediumtype: SSD
          path: /mnt/ssd
          quota: 1Mi
under_stores:
- endpoint: s3.example.org
  files:
  - path: CHANGES.md
    size: "210000"
  - path: docs/index.html
    size: "12000"
  - path: docs/book/intro.html
    size: "190000"
  - path: old/notes.txt
    size: "70000"
  url: s3://data/
parameters:
  clock:
    drift_ppm: 500
    offset: 0s
  disk:
    sync:
      max: 200ms
      min: 10ms
  fault_wait: 2m
  low_thresholds:
  - client_chunk
  - fetch_ahead
  - fetches
  - pin_batch
  - free_batch
  - persist_batch
  - log_cache
  - log_read
  - snapshot_chunk
  - term_history
  - shared_batch
  - shared_read
  - kept_buffer
  master:
    block_size: 1Mi
    worker_timeout: 10s
  raft:
    election_timeout:
      max: 4s800ms
      min: 2s400ms
    heartbeat: 800ms
    keep_entries: 5
    segment_size: 16Ki
    snapshot_every: 20
  worker:
    heartbeat: 3s
workload:
  clients: 2
  file_size:
    max: 16Ki
    min: "0"
  programs:
  - rewrites
  - edits
  root: /data/work
  think_time:
    max: 700ms
    min: 20ms
usage:
  pace: around_faults
  shared_mounts: true
limits:
  time: 1h
seed: 1585315205
verdict: by_budget
steps:
- moment:
    nth: 2
    says: request store GET
    then:
      disk_error:
        for: 1ms
        odds: "1"
        "on": write
        target: workers
    within: 40s
- wait: 1s713ms
- power_loss:
    restart_after: 5s637ms
    target: leader
- wait: 744ms
- clock_jump:
    back: true
    by: 3s668ms
    target:
    - demo-master-0
    - demo-master-1
    - demo-master-2
- wait: 2s712ms
- bit_rot:
    blocks: 8
    target: demo-worker-0
- wait: 8s79ms
- bit_rot: demo-worker-1
- wait: 217ms
- bit_rot:
    blocks: 2
    target: demo-worker-1
- wait: 5s729ms
- bit_rot:
    blocks: 4
    target: demo-worker-0
- wait: 673ms
- power_loss:
    restart_after: 230ms
    target: demo-master-0
- wait: 2s161ms
- bit_rot:
    blocks: 8
    target: demo-worker-0
- wait: 457ms
- moment:
    nth: 3
    says: request store GET
    then:
      disk_error:
        for: 1ms
        odds: "1"
        "on": write
        target: workers
    within: 40s
- wait: 883ms
- moment:
    after: "op * begins: complete"
    nth: 2
    says: op * ends
    then:
      disk_error:
        for: 1s24ms
        odds: "1"
        "on": write
        target:
        - demo-master-0
        - demo-master-1
        - demo-master-2
    within: 40s
- wait: 229ms
- reset_connections:
    from: demo-worker-1
    to:
    - demo-fuse-0
    - demo-fuse-1
    - demo-fuse-2
- wait: 1s380ms
- moment:
    "on":
    - demo-worker-0
    - demo-worker-1
    says: boot p*worker
    then:
      terminate:
        grace: 17s921ms
        restart_after: 1s197ms
        target:
        - demo-worker-0
        - demo-worker-1
    within: 30s
- wait: 2s599ms
- moment:
    "on":
    - demo-worker-0
    - demo-worker-1
    says: disk sync */
    then:
      kill:
        restart_after: 212ms
        target:
        - demo-worker-0
        - demo-worker-1
    within: 30s
- wait: 1s444ms
- terminate:
    grace: 8s707ms
    restart_after: 960ms
    target: demo-master-0
- wait: 2s308ms
- kill:
    restart_after: 128ms
    target: leader
- moment:
    says: stage term
    then:
      power_loss:
        restart_after: 256ms
        target: demo-master-2
    within: 40s
- wait: 1s597ms
- reset_connections:
    from: demo-worker-0
    to: all
- wait: 837ms
- terminate:
    grace: 2s400ms
    restart_after: 318ms
    target: leader
- wait: 4s377ms
- reset_connections:
    from: demo-fuse-2
    to:
    - demo-worker-0
    - demo-worker-1
- wait: 1s256ms
- reset_connections:
    from:
    - demo-worker-0
    - demo-worker-1
    to:
    - demo-fuse-0
    - demo-fuse-1
    - demo-fuse-2
- wait: 1s315ms
- bit_rot: demo-worker-0
- wait: 3s88ms
- power_loss:
    restart_after: 441ms
    target:
    - demo-worker-0
    - demo-worker-1
- wait: 62ms
- moment:
    says: "op * ends: file"
    then:
      power_loss:
        restart_after: 64ms
        target: demo-worker-1
    within: 30s
- wait: 2s112ms
- moment:
    says: "op * ends: file"
    then:
      power_loss:
        restart_after: 64ms
        target: demo-worker-1
    within: 30s
- wait: 4s944ms
- moment:
    "on": demo-master-0
    says: disk write *.snapshot
    then:
      power_loss:
        restart_after: 32ms
        target: demo-master-0
    within: 40s
- wait: 1s784ms
- moment:
    "on": demo-master-0
    says: disk write *.snapshot
    then:
      kill:
        restart_after: 128ms
        target: demo-master-0
    within: 40s
- wait: 1s498ms
- partition:
    direction: in
    for: 6s901ms
    from: leader
    to: masters
- wait: 4s57ms
- terminate:
    grace: 2s806ms
    restart_after: 32ms
    target: leader
- wait: 5s69ms
- moment:
    says: boot p*client
    then:
      overwrite:
        files: 2
        target: s3.example.org
    within: 30s
- wait: 1s220ms
- moment:
    "on": demo-worker-1
    says: "log *: registered leader"
    then:
      disk_error:
        for: 1s589ms
        odds: "1"
        "on": write
        target: demo-worker-1
    within: 30s
- wait: 664ms
- hold:
    direction: in
    for: 32s469ms
    from: leader
    to:
    - demo-worker-0
    - demo-worker-1
- wait: 91ms
- power_loss:
    restart_after: 756ms
    target:
    - demo-worker-0
    - demo-worker-1
- wait: 622ms
- freeze:
    for: 25s476ms
    target: leader
- wait: 1s19ms
- disk_error:
    for: 710ms
    odds: 1/8
    "on": write
    target: leader
- wait: 598ms
- hold:
    direction: out
    for: 3s738ms
    from: demo-master-0
    to: all
- wait: 2s787ms
- disk_error:
    for: 130ms
    odds: "1"
    "on": read
    target: leader
- wait: 3s903ms
- bit_rot: demo-worker-0
- wait: 10ms
- store_fails:
    answers: slow
    for: 481ms
    odds: "1"
    target: s3.example.org
- wait: 1s24ms
- power_loss:
    restart_after: 597ms
    target:
    - demo-worker-0
    - demo-worker-1
- wait: 262ms
- hold:
    direction: both
    for: 859ms
    from:
    - demo-master-0
    - demo-master-2
    to:
    - demo-master-0
    - demo-master-1
    - demo-master-2
- wait: 1s250ms
- disk_error:
    for: 167ms
    odds: 1/8
    "on": read
    target: demo-worker-1
- wait: 254ms
- moment:
    says: "log *: ReplicationCore recv RPCError"
    then:
      terminate:
        grace: 773ms
        restart_after: 1s780ms
        target:
        - demo-worker-0
        - demo-worker-1
    within: 30s
- wait: 238ms
- moment:
    "on": demo-master-0
    says: disk rename *.snapshot
    then:
      disk_error:
        for: 256ms
        odds: "1"
        "on": write
        target: demo-master-0
    within: 40s
- wait: 3s573ms
- kill:
    restart_after: 1s24ms
    target: leader
- moment:
    nth: 2
    says: request master register
    then:
      power_loss:
        restart_after: 2s48ms
        target: demo-master-0
    within: 40s
- wait: 2s151ms
- connect_fails:
    direction: in
    for: 73ms
    from: demo-worker-0
    how: refused
    to:
    - demo-master-0
    - demo-master-1
    - demo-master-2
- wait: 5s557ms
- power_loss:
    restart_after: 72ms
    target: demo-fuse-1
- wait: 752ms
- moment:
    "on": demo-master-2
    says: "log *: primary master term"
    then:
      disk_full:
        for: 60ms
        target: demo-master-2
    within: 30s
- wait: 4s338ms
- reset_connections:
    from: leader
    to: all
- wait: 17s888ms
- terminate:
    grace: 14s866ms
    restart_after: 890ms
    target:
    - demo-worker-0
    - demo-worker-1
- wait: 8s352ms
