name: one-sigterm
about: "The only master gets SIGTERM, and starts again 6 s later."
profile: alluxio-2.9
nodes: [n1, n2, n3]
manifests: [manifests/dataset.yaml, manifests/one.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: a.bin, size: 16Ki}, {path: b.bin, size: 16Ki}, {path: c.bin, size: 16Ki}]}
workload: {clients: 0, programs: [reads, writes], root: /demo/work, tail: 0s, file_size: {min: 1Ki, max: 4Ki}}
parameters: {raft: {snapshot_every: 2000000}}
limits: {time: 1h}
verdict: by_budget
steps: [
  wait: 20s, &fault {terminate: {target: leader, grace: 5s, restart_after: 1s}}, &pause {wait: 50s},
  *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause,
]
