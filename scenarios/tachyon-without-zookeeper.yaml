# yaml-language-server: $schema=schema.json
name: tachyon-without-zookeeper
about: >-
  Two of three ZooKeeper servers are killed, and the third is slow. The Tachyon leader keeps serving. Once it is killed too, no
  master leads until ZooKeeper has a quorum again.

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
  - degrade: {from: zookeeper/2, to: all, latency: {const: 300ms}, for: 90s}
  - kill: [zookeeper/0, zookeeper/1]
  - wait: 30s
  - expect: {service: available, within: 10s}
  - kill: leader
  - expect: {leader: absent, within: 30s}
  - restart: [zookeeper/0, zookeeper/1]
  - expect: {leader: present, within: 40s}
  - restart: masters
  - wait: 30s

verdict: unavailable
