# yaml-language-server: $schema=schema.json
name: alluxio-fsadmin-backup
about: >-
  `fsadmin backup` writes the metadata to a volume, and a new cache starts from that file. It has what was there before the backup, and
  nothing from after it.
nodes: [n1, n2]
kubernetes:
  by_hand: true
  files: [manifests/alluxio/runtime-from-a-backup.yaml]
manifests: [manifests/alluxio/dataset-read-write.yaml, manifests/alluxio/runtime-with-a-backup-volume.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 90000}]
workload: {paths: 100}
steps:
  - run: kubectl create -f dataset-read-write.yaml -f runtime-with-a-backup-volume.yaml
  - wait: 90s
  - run: kubectl exec hbase-master-0 -- alluxio fs mkdir /before
  - run: kubectl exec hbase-master-0 -- alluxio fsadmin backup /backups --local
  - run: kubectl exec hbase-master-0 -- sh -c 'cp /backups/alluxio-backup-*.gz /backups/latest.gz'
  - run: kubectl exec hbase-master-0 -- alluxio fs mkdir /after
  - run: kubectl delete -f dataset-read-write.yaml -f runtime-with-a-backup-volume.yaml
  - wait: 30s
  - run: kubectl create -f dataset-read-write.yaml -f runtime-from-a-backup.yaml
  - wait: 60s
  - run: kubectl exec hbase-master-0 -- alluxio fs ls /
  - expect: {output: {contains: [/before], lacks: [/after]}}
