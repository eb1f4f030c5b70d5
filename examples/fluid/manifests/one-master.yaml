# One master, with its journal on a cloud disk.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: journal}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 30Gi}}}
---
apiVersion: data.fluid.io/v1alpha1
kind: AlluxioRuntime
metadata: {name: hbase}
spec:
  replicas: 1
  tieredstore:
    levels: [{mediumtype: MEM, path: /dev/shm, quota: 2Gi, high: "0.95", low: "0.7"}]
  volumes: [{name: metadata, persistentVolumeClaim: {claimName: journal}}]
  # All JVMs share the memory of your machine.
  jvmOptions: &small [-Xmx512m, -XX:+UseSerialGC]
  master:
    jvmOptions: *small
    volumeMounts: [{name: metadata, mountPath: /metadata}]
    properties: {alluxio.master.journal.folder: /metadata/journal}
  worker: {jvmOptions: *small, nodeSelector: {kubernetes.io/hostname: node-1}}
  fuse: {jvmOptions: *small}
