name: alluxio-reelected-leader
about: >-
  With `--upstream DIR`: the leader steps down and is elected again. It has forgotten where the blocks are, and no worker tells it.

nodes: [n1, n2, n3]
kubernetes: {}
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts: [{name: demo, mountPoint: "https://data.example.org/set/"}]
        accessModes: [ReadWriteMany]
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: AlluxioRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        tieredstore:
          levels: [{mediumtype: MEM, path: /dev/shm, quota: 2Gi}]
        master: {replicas: 3}
        # A standby keeps its web server, so the new leader cannot fail to bind that port.
        properties: {alluxio.standby.master.web.enabled: "true"}
under_stores:
  - {url: "https://data.example.org/set/", files: [{path: part-0.bin, size: 16Ki}]}
# Outside of the mount, so that no under-store has the files.
workload: {clients: 0, programs: [writes], root: /work, tail: 0s}

steps:
  - wait: 5s
  # The leader steps down when it thaws. With this seed it wins the next election.
  - freeze: {target: masters, for: 25s}
  - wait: 60s
verdict: {violation: [LostAckedBytes]}
