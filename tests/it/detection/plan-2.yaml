name: plan-2
about: A plan with an inline file, an upgrade, shared mounts and a trigger that counts. Its store is a directory.
verdict: by_budget
seed: 1
nodes: [n1, n2, n3]
manifests: [cache.yaml]
inline_files:
  cache.yaml: |
    apiVersion: data.fluid.io/v1alpha1
    kind: Dataset
    metadata: {name: demo}
    spec:
      mounts: [{mountPoint: "file:///srv/data/", name: data}]
    ---
    apiVersion: data.fluid.io/v1alpha1
    kind: GooseFSRuntime
    metadata: {name: demo}
    spec:
      replicas: 1
      master: {replicas: 3}
      tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores: [{url: "file:///srv/data/", files: []}]
upgrade: {from_protocol: 2, at: 5s}
usage: {pace: around_faults, shared_mounts: true}
workload: {clients: 2, programs: [edits], root: /data/work, paths: 4}
steps:
  - moment: {after: "op * begins: create", says: request, nth: 2, then: {reset_connections: {from: workers}}}
  - wait: 10s
  - terminate: {target: master/0, restart_after: 1s}
  - wait: 15s
  - terminate: {target: master/1, restart_after: 1s}
  - wait: 15s
  - terminate: {target: master/2, restart_after: 1s}
  - wait: 15s
