name: log-on-a-slow-bucket
about: A log grows faster than a slow bucket takes it, and the key changes.
nodes: [node-a, node-b, node-c]
manifests: [manifests/bucket.yaml, manifests/runtime.yaml]
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}
workload: {clients: 0, root: /data/work, programs: [edits], paths: 2, think_time: {min: 3s, max: 4s}}
steps: [{wait: 5s}, {store_fails: {target: under_stores, answers: slow}}]
storm: {for: 6m, faults: [kill]}
