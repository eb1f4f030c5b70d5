# yaml-language-server: $schema=../schema.json
name: tachyon-scan-outlasts-a-short-retry-budget
about: >-
  A rotten block is recomputed only after the next heartbeat, which is later than the clients retry. The final scan must wait for them.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: ../manifests/tachyon/tachyon-env-three-zookeepers.sh}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files:
      - {path: logs/2014-10-01.txt, size: 320000}

parameters: {client: {retry_budget: 5s}, master: {block_size: 64Ki}, worker: {heartbeat: 8s}}
workload: {clients: 0, programs: [jobs], tail: 0s}
verdict: by_budget
seed: 0

steps:
  - wait: 20s
  - bit_rot: workers
