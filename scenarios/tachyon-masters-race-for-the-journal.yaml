# yaml-language-server: $schema=schema.json
name: tachyon-masters-race-for-the-journal
about: >-
  Three Tachyon masters restart at once, and each new leader is paused at once. Several close the same log, and only one at a time
  writes the next.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: manifests/tachyon/tachyon-env-three-zookeepers.sh, masters: 3}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files:
      - {path: logs/2014-10-01.txt, size: 3200000}
      - {path: logs/2014-10-02.txt, size: 2900000}
      - {path: words.txt, size: 120000}

parameters:
  master: {block_size: 1Mi}

steps:
  - wait: 15s
  - kill: masters
  - wait: 2s
  - restart: masters
  - moment: {says: primary master, within: 40s, then: {freeze: {target: leader, for: 25s}}}
  - wait: 60s
  - kill: leader
  - wait: 60s

verdict: unavailable
