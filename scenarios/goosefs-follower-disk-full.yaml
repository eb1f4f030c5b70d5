# yaml-language-server: $schema=schema.json
name: goosefs-follower-disk-full
about: >-
  A follower's disk fills up while the other masters purge their logs. Once it has space again, it installs the leader's snapshot
  and catches up.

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
  raft: {snapshot_every: 50, keep_entries: 10}

steps:
  - wait: 20s
  - run: {command: goosefs fs masterInfo, name: before}
  - disk_full: {target: follower, for: 60s}
  - wait: 30s
  - expect: {leader: present, service: available, within: 40s}
  - wait: 40s
  - restart: victim
  - expect: {snapshots_installed: 1, within: 60s}
  - run: {command: goosefs fsadmin journal quorum info, name: quorum}
