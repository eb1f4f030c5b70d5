# yaml-language-server: $schema=schema.json
name: tachyon-leader-loses-power
about: >-
  The Tachyon leader's host loses power for a minute. The standby takes over, and the old leader returns as a standby.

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
  - power_loss: leader
  - expect: {leader: changed, within: 20s}
  - wait: 40s
  - restart: victim
  - wait: 30s
