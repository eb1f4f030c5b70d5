name: last-uploads-fail
about: The load ends while uploads fail, and an operator removes its files.
nodes: [node-a, node-b, node-c]
manifests: [manifests/bucket.yaml, manifests/runtime.yaml]
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}
workload: {clients: 1, root: /data/work, operations: 8, programs: [reads], file_size: {min: 4000, max: 9000}, mix: {mkdir: 0, create: 1, rename: 0, delete: 0, list: 0, stat: 0, read: 0}}
parameters: {low_thresholds: [copy_chunk]}
steps: [{store_fails: {target: under_stores, answers: lost}}]
storm: {for: 40s, faults: [kill, power_loss, store_fails], commands: [goosefs fs rm -R /data/work]}
