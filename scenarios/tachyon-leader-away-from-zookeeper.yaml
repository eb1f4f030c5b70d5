# yaml-language-server: $schema=schema.json
name: tachyon-leader-away-from-zookeeper
about: >-
  The Tachyon leader is partitioned from ZooKeeper only, so it misses the election of another master. The journal fences it.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: manifests/tachyon/tachyon-env-three-zookeepers.sh}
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
  - partition: {from: leader, to: [zookeeper/0, zookeeper/1, zookeeper/2], for: 60s}
  - expect: {leader: changed, within: 20s}
  - wait: 60s
