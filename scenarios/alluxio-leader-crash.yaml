# yaml-language-server: $schema=schema.json
name: alluxio-leader-crash
about: >-
  The leader of three masters is killed under load. Another takes over, and nothing that was acknowledged is lost. With
  `--upstream DIR` it runs on real Alluxio.

nodes: [n1, n2, n3]
manifests: [manifests/alluxio/cache-on-a-bucket.yaml]
under_stores:
  - url: s3://demo/set/
    endpoint: store.example.org
    files: [{path: part-0.bin, size: 256Ki}, {path: part-1.bin, size: 256Ki}]

workload: {root: /demo/work, tail: 10s}

steps:
  - wait: 10s
  - kill: {target: leader, restart_after: 10s}
  - expect: {leader: changed, service: available, within: 60s}
