name: rolling-restart
about: Three masters on Fluid's defaults are restarted in turn, as after a change of the configuration.
profile: alluxio-2.9
nodes: [n1, n2, n3, n4]
kubernetes: {}
manifests: [../../examples/alluxio/manifests/three-masters.yaml]
under_stores:
  - {url: "https://data.example.org/set/", files: [{path: part-0.bin, size: 16Ki}]}
workload: {clients: 1, root: /work, tail: 5s, file_size: {min: 1Ki, max: 16Ki}}
verdict: by_budget
steps:
  - wait: 10s
  - run: kubectl rollout restart sts/demo-master
  - run: kubectl rollout status sts/demo-master
  - wait: 30s
