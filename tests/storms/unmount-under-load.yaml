name: unmount-under-load
about: An operator unmounts a slow bucket while files are written.
nodes: [node-a, node-b, node-c]
manifests: [manifests/bucket.yaml, manifests/runtime.yaml]
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}
workload: {clients: 0, root: /data/work, programs: [writes], file_size: {min: 0, max: 100}}
steps: [{wait: 2s}, {store_fails: {target: under_stores, answers: slow, odds: 1/4, for: 20s}}]
storm: {for: 20s, faults: [store_fails], commands: [goosefs fs unmount /data]}
