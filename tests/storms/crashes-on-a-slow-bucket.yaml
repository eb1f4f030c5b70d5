name: crashes-on-a-slow-bucket
about: Processes crash while a slow bucket makes each rename last.
nodes: [node-a, node-b, node-c]
manifests: [manifests/bucket.yaml, manifests/runtime.yaml]
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}
workload: {clients: 0, root: /data/work, programs: [edits], think_time: {min: 10ms, max: 50ms}}
steps: [{wait: 5s}, {store_fails: {target: under_stores, answers: slow, odds: 1/2}}]
storm: {faults: [kill, power_loss]}
