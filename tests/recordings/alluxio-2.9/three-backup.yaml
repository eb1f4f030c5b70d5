name: three-backup
about: "Three masters are killed, and start 5 s later from a backup that is 20 s old."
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
  &pause {wait: 80s}, &backup {run: "backup=$(alluxio fsadmin backup | awk '/URI/ {print $4}')"}, &write {wait: 20s},
  &stop {kill: masters}, &repair {wait: 5s}, &restore {run: "alluxio formatMasters && alluxio-start.sh -i $backup masters"},
  *pause, *backup, *write, *stop, *repair, *restore, *pause, *backup, *write, *stop, *repair, *restore,
  *pause, *backup, *write, *stop, *repair, *restore, *pause, *backup, *write, *stop, *repair, *restore,
  *pause, *backup, *write, *stop, *repair, *restore, *pause, *backup, *write, *stop, *repair, *restore,
  *pause, *backup, *write, *stop, *repair, *restore, *pause, *backup, *write, *stop, *repair, *restore,
  *pause, *backup, *write, *stop, *repair, *restore, *pause,
]
