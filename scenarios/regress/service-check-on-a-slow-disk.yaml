# yaml-language-server: $schema=../schema.json
name: service-check-on-a-slow-disk
about: >-
  Found by a hunt. Without clients, the harness makes and deletes a directory to see that the cluster serves. The final scan must wait for
  that deletion, which a slow disk delays.

nodes: [n1, n2, n3]
kubernetes: {}
manifests: [../manifests/regress/storm-keeps-the-manifest.yaml]
under_stores:
  - url: https://data.example.org/set/
    files: [{path: a, size: 9}]
parameters:
  disk: {sync: {min: 200ms, max: 200ms}}
workload: {clients: 0}
verdict: by_budget
steps:
  - wait: 1s
