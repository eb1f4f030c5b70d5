name: one-wiped
about: "The pod of the only master is deleted, and its journal with it."
profile: alluxio-2.9
nodes: [n1, n2, n3]
kubernetes: {}
manifests: [manifests/dataset.yaml, manifests/one.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: a.bin, size: 16Ki}, {path: b.bin, size: 16Ki}, {path: c.bin, size: 16Ki}]}
workload: {clients: 0, programs: [reads, writes], root: /demo/work, tail: 0s, file_size: {min: 1Ki, max: 4Ki}}
parameters: {raft: {snapshot_every: 2000000}}
limits: {time: 1h}
verdict: by_budget
# Live, where no Kubernetes runs and the patch is skipped, a master's name resolves while it terminates. The patch gives the model the same.
steps: [
  run: "kubectl patch service demo-master-0 --type merge -p '{\"spec\": {\"publishNotReadyAddresses\": true}}'",
  wait: 20s, &fault {delete_pod: leader}, &pause {wait: 75s},
  *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause, *fault, *pause,
]
