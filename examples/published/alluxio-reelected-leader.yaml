name: alluxio-reelected-leader
about: >-
  With `--upstream DIR`: the leader steps down and is elected again. It has forgotten where the blocks are, and no worker tells it.

nodes: [n1, n2, n3]
kubernetes: {}
manifests: [../alluxio/manifests/three-masters.yaml]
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
