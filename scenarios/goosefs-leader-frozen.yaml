# yaml-language-server: $schema=schema.json
name: goosefs-leader-frozen
about: >-
  The leader is paused for 25 s, as by a long garbage collection, and another is elected. When it resumes, it must not acknowledge
  anything.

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

steps:
  - wait: 20s
  - run: {command: goosefs fs masterInfo, name: before}
  - freeze: {target: leader, for: 25s}
  - expect: {leader: changed, within: 40s}
  - wait: 30s
  - run: {command: goosefs fs masterInfo, name: after}
