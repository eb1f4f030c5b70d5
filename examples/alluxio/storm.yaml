name: storm
about: Random faults on the pods, nodes and links of three masters and a worker. `hunt` runs it with `--upstream DIR`.
nodes: [n1, n2, n3, n4]
kubernetes: {}
manifests: [../../scenarios/manifests/alluxio/cache-on-a-bucket.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: part-0.bin, size: 16Ki}, {path: part-1.bin, size: 16Ki}]}
workload: {clients: 2, root: /work, file_size: {min: 1Ki, max: 16Ki}}
storm: {for: 120s, faults: [kill, terminate, freeze, power_loss, partition, delete_pod, drain, taint]}
