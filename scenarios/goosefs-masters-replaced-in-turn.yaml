# yaml-language-server: $schema=schema.json
name: goosefs-masters-replaced-in-turn
about: >-
  A manual rolling update, since Fluid's StatefulSets replace a pod only when it is deleted. Each master is replaced once the
  previous one has caught up, and the cache keeps serving.

nodes: [node-a, node-b, node-c]
kubernetes: {fluid: goosefs}
manifests: [manifests/goosefs/dataset.yaml, manifests/goosefs/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}

steps:
  - wait: 20s
  - run: kubectl rollout restart statefulset hbase-master
  - expect: {output: {contains: [statefulset.apps/hbase-master restarted]}}
  - run: kubectl rollout status statefulset hbase-master
  - expect: {output: {contains: [rollout status is only available for RollingUpdate strategy type]}}
  - run: kubectl delete pod hbase-master-2
  - wait: 40s
  - run: kubectl delete pod hbase-master-1
  - wait: 40s
  - run: kubectl delete pod hbase-master-0
  - wait: 40s
  - expect: {service: available, within: 20s}
  - run: {command: "kubectl get pod | grep master", name: masters}
  - expect: {output: {contains: [hbase-master-0, hbase-master-1, hbase-master-2], lacks: [Pending, 0/1]}}
