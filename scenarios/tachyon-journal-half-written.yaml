# yaml-language-server: $schema=schema.json
name: tachyon-journal-half-written
about: >-
  HDFS applies part of a journal write, then loses a response, then is down. The leader must read the journal again each time, and
  no acknowledged change is lost or applied twice.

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
  - wait: 10s
  - store_fails: {target: cluster04, answers: torn, odds: 1/5, for: 20s}
  - wait: 25s
  - store_fails: {target: cluster04, answers: lost, odds: 1/5, for: 20s}
  - wait: 25s
  - kill: cluster04
  - wait: 10s
  - restart: cluster04
  - expect: {service: available, within: 40s}
  - kill: leader
  - expect: {leader: changed, within: 30s}
  - wait: 30s

verdict: unavailable
