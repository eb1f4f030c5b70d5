name: log-on-kubernetes
about: A log grows and the key of its bucket changes, while pods are killed.
nodes: [node-a, node-b, node-c]
kubernetes: {fluid: goosefs}
manifests: [manifests/bucket.yaml, manifests/runtime.yaml]
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}
workload: {clients: 0, root: /data/work, programs: [edits], paths: 2, think_time: {min: 1s, max: 2s}}
storm: {faults: [kill, out_of_memory, store_fails]}
