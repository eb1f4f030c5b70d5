# yaml-language-server: $schema=schema.json
name: goosefs-bad-network
about: >-
  Tail latency, bursts of loss, reset and refused connections, and slow or stale DNS. A majority stays connected, so the cluster
  must serve and lose nothing.

nodes: [192.168.1.145, 192.168.1.146, 192.168.1.147]
manifests:
  - manifests/goosefs/dataset.yaml
  - manifests/goosefs/runtime.yaml
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: # 550.82 MiB
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}
      - {path: hbase-2.4.14-bin.tar.gz, size: 283900000}
      - {path: hbase-2.4.14-client-bin.tar.gz, size: 255300000}
      - {path: hbase-2.4.14-src.tar.gz, size: 36300000}
      - {path: hbase-2.4.14.pom, size: 108632}

parameters:
  master: {block_size: 1Mi}

links:
  # The way out of the data centre: a median of 8 ms, now and then much longer.
  - {from: workers, to: under_stores, latency: {lognormal: {median: 8ms, sigma_milli: 800, max: 1s}}}

steps:
  - wait: 20s
  - run: {command: goosefs fs masterInfo, name: before}
  # Everything is slow now and then, and segments are lost in runs.
  - degrade: {from: all, latency: {pareto: {min: 300us, shape_milli: 1200, max: 300ms}}, burst: {enter: 1/400, exit: 1/3}, for: 60s}
  - wait: 10s
  - expect: {leader: present, service: available, within: 40s}
  # Connections are reset while resolvers are slow or silent: whoever comes back must look up names again.
  - dns: {target: fuses, latency: {exponential: {min: 200ms, mean: 800ms, max: 5s}}, for: 20s}
  - dns: {target: workers, answers: silent, for: 15s}
  - reset_connections: {from: [fuses, workers], to: leader}
  - wait: 20s
  - expect: {leader: present, service: available, within: 40s}
  # Half of the doors are shut: what stands goes on, what is reset cannot come back for a while.
  - connect_fails: {from: fuses, to: leader, how: dropped, direction: out, for: 10s}
  - connect_fails: {from: workers, to: leader, how: refused, direction: out, for: 10s}
  - reset_connections: {from: all, to: leader}
  - wait: 30s
  - expect: {leader: present, service: available, live_workers: 3, within: 60s}
  # A follower moves, and some look for it where it was.
  - dns: {target: [leader, fuse/1], answers: stale, for: 30s}
  - kill: follower
  - wait: 2s
  - restart: {target: victim, new_address: true}
  - wait: 40s
  - expect: {leader: present, service: available, live_workers: 3, within: 60s}
  - run: {command: goosefs fs masterInfo, name: after}
