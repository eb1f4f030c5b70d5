# yaml-language-server: $schema=../schema.json
name: goosefs-call-open-when-drift-stops
about: >-
  Calls to a master that lost power are open at the heal, when their clocks stop running fast. They must still time out.

nodes: [n1, n2, n3]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - {mountPoint: "https://files.example.org/data/", name: data}
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        master: {replicas: 3}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - url: https://files.example.org/data/
    files: [{path: a, size: 9000}]
parameters: {clock: {drift_ppm: 10000}, client: {retry_budget: 10s}}
workload: {clients: 4, tail: 0s, think_time: {min: 5ms, max: 20ms}}
verdict: by_budget
seed: 0
steps:
  - wait: 2s
  - freeze: {target: leader, for: 1s}
  - wait: 900ms
  - power_loss: leader
  - wait: 1s
