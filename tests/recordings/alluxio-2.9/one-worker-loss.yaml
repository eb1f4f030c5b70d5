name: one-worker-loss
about: "The only worker loses power for 40 s. Files are only in its memory."
profile: alluxio-2.9
nodes: [n1, n2, n3]
manifests: [manifests/must-cache.yaml, manifests/one.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: a.bin, size: 16Ki}, {path: b.bin, size: 16Ki}, {path: c.bin, size: 16Ki}]}
workload: {clients: 0, programs: [reads, writes], root: /demo/work, tail: 0s, file_size: {min: 1Ki, max: 4Ki}}
parameters: {raft: {snapshot_every: 2000000}}
limits: {time: 1h}
verdict: by_budget
steps: [
  wait: 20s, &fault {power_loss: {target: worker, restart_after: 40s}}, &pause {wait: 90s},
  *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause,
]
