# yaml-language-server: $schema=../schema.json
name: jindo-driver-with-a-stale-cache
about: >-
  Found by a storm. The disks' driver has done its work and does not hear of it, for its watch has expired. It must not ask the API server
  again and again as fast as it can.

nodes: [cn-beijing.192.168.0.1, cn-beijing.192.168.0.2, cn-beijing.192.168.0.3]
kubernetes:
  by_hand: true
  storage_classes: [alicloud-disk-topology-alltype]
  nodes:
    cn-beijing.192.168.0.1: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.2: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.3: {zone: cn-beijing-a, memory: 64Gi}
  files: [../manifests/jindo/secret.yaml, ../manifests/jindo/pvc.yaml, ../manifests/jindo/pod.yaml]
manifests: [../manifests/jindo/dataset.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files:
      - {path: CHANGES.md, size: 338950}

workload: {clients: 0}
limits: {events_per_second: 10000}
verdict: by_budget

steps:
  - api_fails: {target: csi-disk-controller, answers: expired, for: 60s}
  - run: kubectl create -f secret.yaml -f pvc.yaml -f dataset.yaml
  - wait: 90s
