# yaml-language-server: $schema=schema.json
name: jindo-metadata-on-the-memory-tier
about: >-
  Without a volume, the metadata is in the cache's memory tier. A deleted master pod restarts empty, and Fluid mounts the
  under-store again.

nodes: [cn-beijing.192.168.0.1, cn-beijing.192.168.0.2, cn-beijing.192.168.0.3]
kubernetes:
  by_hand: true
  storage_classes: [alicloud-disk-topology-alltype]
  nodes:
    cn-beijing.192.168.0.1: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.2: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.3: {zone: cn-beijing-a, memory: 64Gi}
  files:
    - manifests/jindo/secret.yaml
    - manifests/jindo/pod.yaml
manifests: [manifests/jindo/dataset-without-volume.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files: # 531.89 MiB
      - {path: CHANGES.md, size: 1138950}
      - {path: RELEASENOTES.md, size: 667430}
      - {path: api_compare_2.3.4_to_2.3.5RC1.html, size: 29213}
      - {path: hbase-2.3.5-bin.tar.gz, size: 275500000}
      - {path: hbase-2.3.5-client-bin.tar.gz, size: 243100000}
      - {path: hbase-2.3.5-src.tar.gz, size: 37292000}

workload: {clients: 0}
verdict: {violation: [StaleRead, CommittedLost]}

steps:
  - run: kubectl create -f secret.yaml
  - run: kubectl create -f dataset-without-volume.yaml
  - wait: 120s
  - run: {command: kubectl get dataset, name: bound}
  - expect: {output: {contains: [Bound, 24.00GiB]}}
  - run: kubectl create -f pod.yaml
  - wait: 60s
  - run: kubectl exec -it nginx -- ls /data
  - expect: {output: {contains: [hbase-2.3.5-src.tar.gz]}}
  - run: kubectl delete pod demo-jindofs-master-0
  - wait: 200s
  - run: {command: kubectl exec -it nginx -- ls /data, name: mounted again}
  - expect: {output: {contains: [hbase-2.3.5-src.tar.gz]}}
