name: slow-retries
about: "Not used to calibrate: the only master is killed for 20 s, with a long safe mode and slow retries."
profile: alluxio-2.9
nodes: [n1, n2, n3]
manifests: [manifests/dataset.yaml, manifests/one.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: a.bin, size: 16Ki}, {path: b.bin, size: 16Ki}, {path: c.bin, size: 16Ki}]}
workload: {clients: 0, programs: [reads, writes], root: /demo/work, tail: 0s, file_size: {min: 1Ki, max: 4Ki}}
parameters: {raft: {snapshot_every: 2000000}, master: {safe_mode: 20s}, client: {retry_base: 1s, retry_max: 10s}}
limits: {time: 1h}
verdict: by_budget
steps: [
  wait: 20s, &fault {kill: {target: leader, restart_after: 20s}}, &pause {wait: 100s},
  *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause,
]
