name: long-isolation
about: "The leader is cut off for longer than clients need to find the next one, with 15 s for each poll."
profile: alluxio-2.9
nodes: [n1, n2, n3]
manifests: [manifests/dataset.yaml, manifests/three.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: a.bin, size: 16Ki}, {path: b.bin, size: 16Ki}, {path: c.bin, size: 16Ki}]}
workload: {clients: 0, programs: [reads, writes], root: /demo/work, tail: 0s, file_size: {min: 1Ki, max: 4Ki}}
parameters: {raft: {snapshot_every: 2000000, heartbeat: 4s, election_timeout: {min: 8s, max: 16s}}, client: {request_timeout: 15s}}
limits: {time: 1h}
verdict: by_budget
# The old leader rejoins only at the next TCP retransmission, up to 100 s after the heal, so the next fault waits for that.
steps: [
  wait: 20s, &fault {partition: {from: leader, for: 150s}}, &pause {wait: 300s},
  *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause,
]
