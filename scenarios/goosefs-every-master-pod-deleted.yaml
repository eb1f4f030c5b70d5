# yaml-language-server: $schema=schema.json
name: goosefs-every-master-pod-deleted
about: >-
  All three master pods are deleted, a minute apart. Each restarts with an empty journal and catches up before the next is
  deleted, so nothing is lost.

nodes: [192.168.1.145, 192.168.1.146, 192.168.1.147]
kubernetes: {fluid: goosefs, version: v1.18.4-tke.13, by_hand: false}
manifests:
  - manifests/goosefs/dataset.yaml
  - manifests/goosefs/runtime.yaml
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: # 550.82 MiB
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}
      - {path: hbase-2.4.14-bin.tar.gz, size: 283900000}
      - {path: hbase-2.4.14-client-bin.tar.gz, size: 255300000}
      - {path: hbase-2.4.14-src.tar.gz, size: 36300000}
      - {path: hbase-2.4.14.pom, size: 108632}

parameters:
  master: {block_size: 1Mi}

steps:
  - wait: 20s
  - delete_pod: master/0
  - wait: 60s
  - delete_pod: master/1
  - wait: 60s
  - delete_pod: master/2
  - wait: 60s
  - run: {command: kubectl get pod, name: pods}
  - expect: {output: {contains: [hbase-master-0, hbase-master-1, hbase-master-2], lacks: [Pending, 0/1]}}
