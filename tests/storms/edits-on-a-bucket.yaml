name: edits-on-a-bucket
about: Every kind of fault, while files are edited in a small cache over a bucket.
nodes: [node-a, node-b, node-c]
manifests: [manifests/bucket.yaml, manifests/runtime.yaml]
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}
parameters: {master: {block_size: 4Ki}}
workload: {clients: 1, root: /data/work, programs: [edits]}
# Only a steady load keeps the cache full.
usage: {}
storm: {vary: {stores: true, stored_files: true}}
