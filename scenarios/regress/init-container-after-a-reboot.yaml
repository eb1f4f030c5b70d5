# yaml-language-server: $schema=../schema.json
name: init-container-after-a-reboot
about: >-
  A power loss takes the file that an init container wrote without a sync. As upstream, the init container runs again in the new sandbox.

nodes: [node-a, node-b, node-c]
kubernetes: {files: [../manifests/web/web-2.yaml]}
manifests: [../manifests/alluxio/dataset.yaml, ../manifests/alluxio/runtime-with-one-master.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: [{path: CHANGES.md, size: 90000}]

workload: {clients: 0}
verdict: by_budget

steps:
  - run: kubectl apply -f web-2.yaml && kubectl rollout status statefulset web-store
  - power_loss: {target: nodes, restart_after: 1s}
  - wait: 60s
  - run: kubectl exec web-store-0 -- cat /scratch/state
  - expect: {output: {contains: [prepared]}}
