name: three-restored
about: "Three masters lose power, and their journals are restored from snapshots that are 20 s old."
profile: alluxio-2.9
nodes: [n1, n2, n3]
manifests: [manifests/dataset.yaml, manifests/three.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: a.bin, size: 16Ki}, {path: b.bin, size: 16Ki}, {path: c.bin, size: 16Ki}]}
workload: {clients: 0, programs: [reads, writes], root: /demo/work, tail: 0s, file_size: {min: 1Ki, max: 4Ki}}
parameters: {raft: {snapshot_every: 2000000}}
limits: {time: 1h}
verdict: by_budget
steps: [
  &pause {wait: 80s}, &backup {snapshot_volumes: {target: masters, name: last}}, &write {wait: 20s},
  &stop {power_loss: {target: masters, restart_after: 5s}}, &restore {restore_volumes: {target: masters, name: last}},
  *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore,
  *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore,
  *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore,
  *pause,
]
