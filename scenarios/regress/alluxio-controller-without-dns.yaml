# yaml-language-server: $schema=../schema.json
name: alluxio-controller-without-dns
about: >-
  Found by a storm. Fluid's controller starts on a node whose lookups get no answer, while the kubelet there keeps its connection. The
  controller does not find the API server, so its rows cannot be true.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes:
  by_hand: true
  files: [../manifests/alluxio/databackup.yaml, ../manifests/alluxio/dataset-restored.yaml, ../manifests/alluxio/nginx.yaml]
  fluid: v10
  fuse_recovery: false
manifests: [../manifests/alluxio/dataset-read-write.yaml, ../manifests/alluxio/runtime-with-one-master.yaml]
under_stores:
- files:
  - {path: CHANGES.md, size: '1138950'}
  - {path: RELEASENOTES.md, size: '667430'}
  url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
parameters:
  clock: {drift_ppm: 10000, offset: 0s}
  worker: {heartbeat: 8s}
seed: 3194943393
verdict: by_budget

steps:
  - run: kubectl cordon 10.0.1.10 && kubectl cordon 10.0.1.15
  - run: kubectl create -f dataset-read-write.yaml -f runtime-with-one-master.yaml
  - wait: 1m
  - run: kubectl uncordon 10.0.1.10 && kubectl uncordon 10.0.1.15
  - run: kubectl create -f databackup.yaml
  - run: kubectl wait databackup/hbase-backup --for=condition=Complete --timeout=60s && kubectl wait databackup/hbase-backup '--for=jsonpath={.status.infos.BackupLocationNodeName}=10.0.1.2' --timeout=1s && dataset=dataset-restored.yaml
  - run: kubectl delete -f databackup.yaml
  - run: kubectl delete -f dataset-read-write.yaml -f runtime-with-one-master.yaml
  - wait: 10s
  - run: kubectl get dataset hbase || kubectl get alluxioruntime hbase || kubectl create -f $dataset -f runtime-with-one-master.yaml
  - run: kubectl create -f nginx.yaml
  - wait: 4m28s340ms
  - taint: {effect: no_execute, for: 29s920ms, target: 10.0.1.2}
  - wait: 48s48ms
  - dns: {answers: silent, for: 3m52s463ms, target: leader}
  - wait: 33s444ms
  - drain: {for: 10s232ms, target: 10.0.1.2}
  - wait: 4m10s165ms
