# yaml-language-server: $schema=../schema.json
name: tachyon-number-wanted-too-late
about: >-
  A master that is slow to reach the journal claims a number that was taken meanwhile, just when the deposed owner of that number
  goes on. What the owner then acknowledges must not be in a log that nobody reads.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: ../manifests/tachyon/tachyon-env-three-zookeepers.sh, masters: 3}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files:
      - {path: words.txt, size: 120000}

parameters:
  master: {block_size: 1Mi}

verdict: by_budget
steps:
  - wait: 10s
  - kill: tachyon-master-2
  - wait: 14s
  # Master 1 is chosen at 30 s, and is slow to reach the journal.
  - degrade: {from: tachyon-master-1, to: cluster04, latency: {const: 2s}, for: 200s}
  - wait: 2s
  - partition: {from: tachyon-master-1, to: [zookeeper/0, zookeeper/1, zookeeper/2], for: 200s}
  # Master 0 takes number 2, and is then cut off from ZooKeeper and stands still.
  - expect: {leader: present, within: 60s}
  - restart: tachyon-master-2
  - partition: {from: tachyon-master-0, to: [zookeeper/0, zookeeper/1, zookeeper/2], for: 200s}
  - wait: 1s
  - freeze: {target: tachyon-master-0, for: 150s}
  # Master 2 closes that log and takes number 3.
  - expect: {leader: changed, within: 60s}
  - wait: 48300ms
  # Master 1 has claimed number 2 by now, and has yet to see that it is too late.
  - kill: tachyon-master-2
  - thaw: tachyon-master-0
  - run: {command: tachyon tfs mkdir /lost || true, on: tachyon-master-0, name: made}
  - run: {command: tachyon tfs ls /, on: tachyon-master-0, name: then}
  - wait: 10s
  - restart: tachyon-master-2
  - wait: 50s
  - run: {command: tachyon tfs ls /, on: tachyon-master-2, name: later}
  - wait: 5s
