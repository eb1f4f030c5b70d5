# yaml-language-server: $schema=../schema.json
name: tachyon-standbys-without-hdfs
about: >-
  Both standbys reach ZooKeeper and not the journal, and the leader restarts. They must not keep it waiting for its turn.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: ../manifests/tachyon/tachyon-env-three-zookeepers.sh}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files: [{path: words.txt, size: 120000}]

workload: {clients: 1}

steps:
  - wait: 5s
  - hold: {from: followers, to: under_store/0, for: 90s}
  - wait: 15s
  - kill: {target: leader, restart_after: 1s}
  - wait: 1s
  - expect: {leader: present, within: 15s}
