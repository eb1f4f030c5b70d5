# yaml-language-server: $schema=../schema.json
name: tachyon-many-files-lost-at-once
about: >-
  Found by a storm. Workers lose many files of tiny blocks, and disks are slow. The leader makes them again side by side, before their
  readers give up.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: ../manifests/tachyon/tachyon-env-three-zookeepers.sh}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files:
      - {path: logs/2014-10-01.txt, size: 320000}
      - {path: logs/2014-10-02.txt, size: 290000}
      - {path: logs/old/2013.txt, size: 9000}
      - {path: words.txt, size: 120000}

parameters: {disk: {sync: {min: 10ms, max: 200ms}}, master: {block_size: 4Ki}}
workload: {clients: 0, programs: [jobs]}

steps:
  - wait: 3m
  - power_loss: {target: workers, restart_after: 300ms}
