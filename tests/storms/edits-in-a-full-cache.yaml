name: edits-in-a-full-cache
about: Files are edited while their bucket fails, so that pending blocks fill the cache. Hosts lose power meanwhile.
nodes: [node-a, node-b, node-c]
manifests: [manifests/bucket.yaml, manifests/runtime.yaml]
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}
parameters: {master: {block_size: 4Ki}}
workload:
  clients: 0
  root: /data/work
  programs: [edits, writes]
  paths: 2
  file_size: {min: 16Ki, max: 32Ki}
  think_time: {min: 200ms, max: 400ms}
# Only a steady load keeps the cache full.
usage: {}
steps:
  - wait: 3s
  - store_fails: {target: under_stores, answers: error, for: 20s}
  - wait: 12s
storm: {faults: [power_loss], for: 10s}
