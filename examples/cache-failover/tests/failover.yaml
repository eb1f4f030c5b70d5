name: failover
about: Another master takes over when the leader is killed.
nodes: [node-a, node-b, node-c]
manifests: [manifests/cache.yaml]
under_stores: [{url: "https://data.example/set/", files: [{path: part-0, size: 2Mi}]}]
steps:
  - wait: 10s
  - kill: leader
  - expect: {leader: changed, within: 40s}
  - restart: victim
