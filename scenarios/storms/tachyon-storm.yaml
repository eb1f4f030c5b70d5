# yaml-language-server: $schema=../schema.json
name: tachyon-storm
about: >-
  Random faults on Tachyon, HDFS and ZooKeeper. It serves while one master reaches the shared journal, and loses only files whose
  every copy the faults destroy.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: ../manifests/tachyon/tachyon-env-three-zookeepers.sh}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files:
      - {path: logs/2014-10-01.txt, size: 320000}
      - {path: logs/2014-10-02.txt, size: 290000}
      - {path: logs/old/2013.txt, size: 9000}
      - {path: words.txt, size: 120000}

storm:
  vary: {sizes: true, length: true}
  coverage: {runs: 95, files: 95, operations: 95}
