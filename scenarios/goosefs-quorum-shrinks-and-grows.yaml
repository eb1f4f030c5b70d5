# yaml-language-server: $schema=schema.json
name: goosefs-quorum-shrinks-and-grows
about: >-
  Two of five masters are removed from the quorum. The other three then bear one more failure, which five could not. The removed
  masters return under new addresses and are added again.
nodes: [n1, n2, n3, n4, n5]
manifests:
  - manifests/goosefs/dataset.yaml
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: hbase}
      spec:
        replicas: 2
        master: {replicas: 5}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 90000}]
steps:
  - run: goosefs fsadmin journal quorum remove -domain MASTER -address hbase-master-4:26002
  - expect: {output: {contains: [is available; stop it]}}
  - kill: [master/3, master/4]
  - wait: 45s
  - run: goosefs fsadmin journal quorum remove -domain MASTER -address hbase-master-4:26002
  - run: goosefs fsadmin journal quorum remove -domain MASTER -address hbase-master-3:26002
  - run: goosefs fsadmin journal quorum info -domain MASTER
  - expect: {output: {contains: ["Quorum size\t: 3"], lacks: [hbase-master-3, hbase-master-4]}}
  - kill: leader
  - wait: 2s
  - expect: {leader: present, service: available, within: 60s}
  - restart: {target: [master/3, master/4], new_address: true}
  - wait: 45s
  - run: goosefs fsadmin journal quorum info -domain MASTER
  - expect: {output: {contains: ["Quorum size\t: 5"]}}
