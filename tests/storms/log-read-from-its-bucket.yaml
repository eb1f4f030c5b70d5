name: log-read-from-its-bucket
about: A log is read back from its bucket, and grows on while that is slow and hosts lose power.
nodes: [node-a, node-b, node-c]
manifests: [manifests/bucket.yaml, manifests/runtime.yaml]
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}
parameters: {master: {block_size: 1Ki}}
workload: {clients: 0, root: /data/work, programs: [edits], paths: 2, think_time: {min: 8s, max: 12s}}
# The steps name the log of a single program.
usage: {}
steps:
  - wait: 15s
  - run: goosefs fs free /data/work/edited/log1 || true
  - wait: 2s
  - run: goosefs fs cat /data/work/edited/log1 | wc -l || true
  - store_fails: {target: under_stores, answers: slow, odds: 1/2}
storm: {faults: [power_loss]}
