name: one-restored
about: "The only master loses power, and its journal is restored from a snapshot that is 20 s old."
profile: alluxio-2.9
nodes: [n1, n2, n3]
kubernetes:
  storage_classes: [disk]
  nodes: {n1: {zone: a}, n2: {zone: a}, n3: {zone: a, labels: {role: master}}}
manifests: [manifests/dataset.yaml, manifests/one-on-a-claim.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: a.bin, size: 16Ki}, {path: b.bin, size: 16Ki}, {path: c.bin, size: 16Ki}]}
workload: {clients: 0, programs: [reads, writes], root: /demo/work, tail: 0s, file_size: {min: 1Ki, max: 4Ki}}
parameters: {raft: {snapshot_every: 2000000}}
limits: {time: 1h}
verdict: by_budget
steps: [
  &pause {wait: 60s}, &backup {snapshot_volumes: {target: masters, name: last}}, &write {wait: 20s},
  &stop {power_loss: {target: masters, restart_after: 5s}}, &restore {restore_volumes: {target: masters, name: last}},
  *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore,
  *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore,
  *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore, *pause, *backup, *write, *stop, *restore,
  *pause,
]
