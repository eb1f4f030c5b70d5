# yaml-language-server: $schema=../schema.json
name: tachyon-file-of-many-rotten-blocks
about: >-
  Every block of a file with lineage is damaged. The master must recompute them together: one block for each heartbeat would keep the file
  unreadable for minutes.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: ../manifests/tachyon/tachyon-env-three-zookeepers.sh}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files:
      - {path: words.txt, size: 320000}

parameters: {master: {block_size: 4Ki}, worker: {heartbeat: 3s}, client: {retry_budget: 10s}}
workload: {clients: 0, tail: 0s}

steps:
  - run: tachyon tfs createLineage /underfs/words.txt /copy
  - wait: 5s
  - bit_rot: workers
  - run: tachyon tfs cat /copy
