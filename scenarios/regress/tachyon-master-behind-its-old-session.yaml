# yaml-language-server: $schema=../schema.json
name: tachyon-master-behind-its-old-session
about: >-
  Found by a storm. The leader restarts at once, and its old session is still first in the election. It must not take that node for its own:
  it would tell its clients to wait for ever, while another master leads.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: ../manifests/tachyon/tachyon-env-three-zookeepers.sh}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files:
      - {path: logs/2014-10-01.txt, size: 320000}

parameters: {client: {retry_budget: 5s}}
workload: {clients: 3}
verdict: by_budget
seed: 0

steps:
  - wait: 10s
  - kill: {target: leader, restart_after: 50ms}
