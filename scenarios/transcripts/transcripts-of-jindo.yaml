# yaml-language-server: $schema=../schema.json
name: transcripts-of-jindo
about: The scripts for a JindoRuntime, without faults.

nodes: [node-a, node-b, node-c]
kubernetes: {}
manifests: [../manifests/jindo/secret.yaml, ../manifests/jindo/dataset-without-volume.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files: [{path: docs/index.html, size: 12000}]
workload:
  clients: 0
  tail: 1s
  final_checks:
    - files: [take-down.txt]
    - files: [fluid-jindo.txt]
steps: [{wait: 1s}]
limits: {time: 3h}
