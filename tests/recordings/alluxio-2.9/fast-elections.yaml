name: fast-elections
about: "The leader is killed, with short elections and a long safe mode."
profile: alluxio-2.9
nodes: [n1, n2, n3]
manifests: [manifests/dataset.yaml, manifests/three.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: a.bin, size: 16Ki}, {path: b.bin, size: 16Ki}, {path: c.bin, size: 16Ki}]}
workload: {clients: 0, programs: [reads, writes], root: /demo/work, tail: 0s, file_size: {min: 1Ki, max: 4Ki}}
parameters: {raft: {snapshot_every: 2000000, heartbeat: 1500ms, election_timeout: {min: 3s, max: 6s}}, master: {safe_mode: 10s}}
limits: {time: 1h}
verdict: by_budget
steps: [
  wait: 20s, &fault {kill: {target: leader, restart_after: 1s}}, &pause {wait: 50s},
  *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause,
]
