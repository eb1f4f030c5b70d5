# yaml-language-server: $schema=../schema.json
name: tachyon-leader-without-hdfs
about: >-
  The leader reaches ZooKeeper and not the journal. It must let a master take over that reaches both.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: ../manifests/tachyon/tachyon-env-three-zookeepers.sh}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files: [{path: words.txt, size: 120000}]

workload: {clients: 1}

steps:
  - wait: 5s
  - hold: {from: leader, to: under_store/0, for: 90s}
  - expect: {leader: changed, within: 30s}
