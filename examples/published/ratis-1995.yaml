name: ratis-1995
about: >-
  With `--upstream DIR`: a follower's pod is replaced, and its emptyDir journal with it. It votes at once for the other follower, which
  lags, and acknowledged files vanish although the old leader's disk has them (RATIS-1995).

nodes: [n1, n2, n3]
kubernetes: {}
manifests: [../../scenarios/manifests/alluxio/cache-on-a-bucket.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: part-0.bin, size: 16Ki}]}
# Outside of the mount, so that no under-store brings a file back.
workload: {clients: 0, programs: [writes], root: /work, tail: 0s}

steps:
  - wait: 5s
  - power_loss: {target: follower, restart_after: 41s}
  - wait: 10s
  # The pod ends after its 30 s of grace.
  - delete_pod: follower
  - wait: 29s
  - power_loss: {target: leader, restart_after: 50s}
  - wait: 70s
verdict: {violation: [LostAckedWrite]}
