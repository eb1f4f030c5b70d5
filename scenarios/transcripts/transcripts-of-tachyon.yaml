# yaml-language-server: $schema=../schema.json
name: transcripts-of-tachyon
about: The scripts for the commands of Tachyon, without faults.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: ../manifests/tachyon/tachyon-env-three-zookeepers.sh}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files:
      - {path: logs/2014-10-01.txt, size: 320000}
      - {path: logs/2014-10-02.txt, size: 290000}
      - {path: logs/old/2013.txt, size: 9000}
      - {path: words.txt, size: 120000}

workload:
  clients: 1
  tail: 5s
  final_checks: [{files: [tachyon.txt]}]
steps: [{wait: 1s}]
