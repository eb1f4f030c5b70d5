name: slow-elections
about: "Not used to calibrate: the leader is killed, with long elections, a long safe mode and slow retries."
profile: alluxio-2.9
nodes: [n1, n2, n3]
manifests: [manifests/dataset.yaml, manifests/three.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: a.bin, size: 16Ki}, {path: b.bin, size: 16Ki}, {path: c.bin, size: 16Ki}]}
workload: {clients: 0, programs: [reads, writes], root: /demo/work, tail: 0s, file_size: {min: 1Ki, max: 4Ki}}
parameters: {raft: {snapshot_every: 2000000, heartbeat: 10s, election_timeout: {min: 20s, max: 40s}}, master: {safe_mode: 15s}, client: {retry_max: 8s}}
limits: {time: 1h}
verdict: by_budget
steps: [
  wait: 20s, &fault {kill: {target: leader, restart_after: 1s}}, &pause {wait: 110s},
  *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause,
]
