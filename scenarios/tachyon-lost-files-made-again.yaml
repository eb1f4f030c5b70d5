# yaml-language-server: $schema=schema.json
name: tachyon-lost-files-made-again
about: >-
  Two Tachyon workers are lost, with files that no under-store has. The masters recompute them from their lineage, in order, and
  retry when the remaining worker crashes.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: manifests/tachyon/tachyon-env.sh}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files:
      - {path: logs/2014-10-01.txt, size: 3200000}
      - {path: logs/2014-10-02.txt, size: 2900000}
      - {path: words.txt, size: 120000}

parameters:
  master: {block_size: 64Ki, worker_timeout: 10s, lost_worker_detection: 2s}
workload: {clients: 2, mix: {mkdir: 1, create: 0, rename: 0, delete: 0, list: 1, stat: 3, read: 0}}

steps:
  - run: {command: tachyon tfs mkdir /made}
  - run: {command: tachyon tfs createLineage /underfs/logs/2014-10-02.txt /made/all}
  - run: {command: tachyon tfs createLineage /made/all /made/again}
  - kill: [worker/0, worker/1]
  # The last worker is killed too, in the middle of the work.
  - moment: {says: "disk write */tmp/", on: worker/2, within: 30s, then: {kill: worker/2}}
  - wait: 20s
  - restart: worker/2
  - wait: 60s
  - run: {command: tachyon tfs ls /made, name: there}
  - expect: {output: {contains: ["In Memory      /made/all", "In Memory      /made/again"], lacks: [Not In Memory]}}
