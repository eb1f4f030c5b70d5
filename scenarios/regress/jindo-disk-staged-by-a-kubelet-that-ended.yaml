# yaml-language-server: $schema=../schema.json
name: jindo-disk-staged-by-a-kubelet-that-ended
about: >-
  Found by a storm. A kubelet ends after it has mounted a disk on its node, and before it has bound the disk into the pod. The next kubelet
  finds a disk without a pod. When that pod is deleted later, the pod must go, and the disk must keep its files.

nodes: [cn-beijing.192.168.0.1, cn-beijing.192.168.0.2]
kubernetes:
  by_hand: true
  storage_classes: [alicloud-disk-topology-alltype]
  nodes:
    cn-beijing.192.168.0.1: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.2: {zone: cn-beijing-a, memory: 64Gi}
  files: [../manifests/jindo/secret.yaml, ../manifests/disk/pvc.yaml, ../manifests/disk/reader.yaml, ../manifests/disk/writer.yaml]
manifests: [../manifests/jindo/dataset-without-volume.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files:
      - {path: CHANGES.md, size: 338950}

parameters:
  disk: {sync: {min: 1ms, max: 1ms}}
workload: {clients: 0}

steps:
  - run: kubectl create -f secret.yaml -f dataset-without-volume.yaml
  - run: kubectl create -f pvc.yaml -f writer.yaml
  - moment: {says: disk make */globalmount, within: 60s}
  - wait: 20ms # the mount point is synced, and the disk is being mounted
  - kill: {target: cn-beijing.192.168.0.1, restart_after: 1s}
  - run: kubectl wait --for=condition=ready pod/writer --timeout=120s
  - run: kubectl exec writer -- sh -c 'echo kept > /data/file'
  - run: kubectl delete -f writer.yaml --wait=false
  - wait: 60s
  - run: kubectl create -f reader.yaml
  - run: kubectl wait --for=condition=ready pod/reader --timeout=120s
  - run: kubectl exec reader -- cat /data/file
  - expect: {output: {contains: [kept]}}
