# yaml-language-server: $schema=schema.json
name: tachyon-master-fails
about: >-
  Two Tachyon masters share a journal on HDFS, and ZooKeeper elects the leader. It is killed; the other leads within 20 s, workers
  and clients reconnect, and the files are unchanged.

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
  - kill: leader
  - expect: {leader: changed, within: 20s}
  - wait: 20s
  - restart: victim
  - wait: 30s
