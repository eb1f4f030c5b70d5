name: leader-crash
about: The container of the leader of three masters is killed. Its kubelet starts it again, and another master takes over.
profile: alluxio-2.9
nodes: [n1, n2, n3]
kubernetes: {}
manifests: [../../scenarios/manifests/alluxio/cache-on-a-bucket.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: part-0.bin, size: 16Ki}]}
# Outside of the mount, so that no under-store brings a file back.
workload: {clients: 2, root: /work, tail: 5s, file_size: {min: 1Ki, max: 16Ki}}
steps:
  - wait: 5s
  - kill: leader
  - expect: {leader: changed, service: available, within: 60s}
