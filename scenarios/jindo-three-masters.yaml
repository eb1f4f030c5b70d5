# yaml-language-server: $schema=schema.json
name: jindo-three-masters
about: >-
  A JindoRuntime with three masters caches two copies of a file, and the leader's pod is deleted. Another master leads and knows
  both copies, and the pod returns as a follower.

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
    - manifests/jindo/dataload.yaml
manifests: [manifests/jindo/dataset-three-masters.yaml]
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

steps:
  - run: kubectl create -f secret.yaml
  - run: kubectl create -f dataset-three-masters.yaml
  - wait: 120s
  - run: {command: kubectl get dataset, name: bound}
  - expect: {output: {contains: [Bound, 24.00GiB]}}
  - run: {command: kubectl get jindo -o wide, name: three masters}
  - expect: {leader: present, output: {contains: ["3               3                 Ready"]}}
  - run: kubectl create -f pod.yaml -f dataload.yaml
  - wait: 40s
  - run: {command: kubectl exec -it nginx -- ls /data, name: listing}
  - expect: {output: {contains: [hbase-2.3.5-src.tar.gz]}}
  - run: kubectl wait --for=condition=complete dataload/demo-load --timeout=60s
  - expect: {output: {contains: [condition met]}}
  - delete_pod: leader
  - expect: {leader: changed, within: 60s}
  - run: {command: kubectl exec -it nginx -- ls /data, name: under another leader}
  - expect: {output: {contains: [hbase-2.3.5-src.tar.gz]}}
  - wait: 110s
  - run: {command: kubectl get jindo -o wide, name: three again}
  - expect: {output: {contains: ["3               3                 Ready"]}}
  - run: {command: kubectl get dataset, name: two copies}
  - expect: {output: {contains: [2.17MiB]}}
