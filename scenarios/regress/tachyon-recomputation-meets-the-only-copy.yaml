# yaml-language-server: $schema=../schema.json
name: tachyon-recomputation-meets-the-only-copy
about: >-
  A new leader recomputes files that it takes for lost, and their worker comes back meanwhile with a failing disk. Its copies must stay.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: ../manifests/tachyon/tachyon-env-three-zookeepers.sh, masters: 1, workers: 1}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files:
      - {path: logs/old/2013.txt, size: 9000}
      - {path: words.txt, size: 12000}

parameters: {master: {block_size: 4Ki}}
workload: {clients: 1, programs: [jobs]}

verdict: by_budget
steps:
  - wait: 10s
  - partition: {from: workers, to: masters, for: 25s}
  - disk_error: {target: workers, "on": sync, odds: 1, for: 65s}
  - kill: {target: masters, restart_after: 1s}
  - wait: 24s
  # The inputs arrive after the worker has registered.
  - degrade: {from: cluster04, to: masters, latency: {uniform: {min: 400ms, max: 800ms}}, for: 20s}
  - wait: 25s
  - power_loss: {target: cluster07, restart_after: 1s}
