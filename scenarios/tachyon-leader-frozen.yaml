# yaml-language-server: $schema=schema.json
name: tachyon-leader-frozen
about: >-
  The Tachyon leader is paused until its ZooKeeper session expires. When it resumes, the journal rejects its writes.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: manifests/tachyon/tachyon-env.sh}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files:
      - {path: logs/2014-10-01.txt, size: 3200000}
      - {path: logs/2014-10-02.txt, size: 2900000}
      - {path: words.txt, size: 120000}

parameters:
  master: {block_size: 1Mi}

steps:
  - wait: 20s
  - freeze: {target: leader, for: 40s}
  - expect: {leader: changed, within: 20s}
  - wait: 60s
