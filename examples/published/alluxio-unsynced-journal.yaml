name: alluxio-unsynced-journal
about: >-
  With `--upstream DIR`: a lone master never syncs its UFS journal, so a power loss takes acknowledged files.

nodes: [n1, n2]
filesystem: ext4
# Some power losses keep all that was written.
seed: 1
kubernetes:
  storage_classes: [disk]
  nodes: {n1: {zone: a}, n2: {zone: a, labels: {role: master}}}
manifests: [../alluxio/manifests/claim-and-dataset.yaml, ../alluxio/manifests/runtime-on-a-claim.yaml]
under_stores:
  - {url: "https://data.example.org/set/", files: [{path: part-0.bin, size: 16Ki}]}
# Outside of the mount, so that no under-store brings a file back.
workload: {clients: 0, programs: [writes], root: /work, tail: 0s}

steps:
  - wait: 45s
  - power_loss: {target: masters, restart_after: 5s}
verdict: {violation: [LostAckedWrite]}
