name: short-polling
about: "The leader is cut off, with a short timeout for each master that a client asks."
profile: alluxio-2.9
nodes: [n1, n2, n3]
manifests: [manifests/dataset.yaml, manifests/three.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: a.bin, size: 16Ki}, {path: b.bin, size: 16Ki}, {path: c.bin, size: 16Ki}]}
workload: {clients: 0, programs: [reads, writes], root: /demo/work, tail: 0s, file_size: {min: 1Ki, max: 4Ki}}
parameters: {raft: {snapshot_every: 2000000, heartbeat: 3s, election_timeout: {min: 6s, max: 12s}}, client: {request_timeout: 5s}}
limits: {time: 1h}
verdict: by_budget
steps: [
  wait: 20s, &fault {partition: {from: leader, for: 100s}}, &pause {wait: 150s},
  *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause,
]
