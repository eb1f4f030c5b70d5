name: deletes-on-a-failing-bucket
about: Small files are written and soon removed, while the bucket fails in every way.
nodes: [node-a, node-b, node-c]
manifests: [manifests/bucket.yaml, manifests/runtime.yaml]
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}
workload:
  clients: 4
  root: /data/work
  paths: 80
  operations: 60
  programs: [reads]
  think_time: {min: 10ms, max: 200ms}
  file_size: {min: 0, max: 1000}
  mix: {mkdir: 1, create: 5, rename: 0, delete: 10, list: 0, stat: 0, read: 0}
steps: [{wait: 1s}, {store_fails: {target: under_stores, answers: lost, odds: 1/2, for: 10s}}]
storm: {for: 10s, faults: [store_fails]}
