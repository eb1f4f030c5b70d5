apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: journal}
spec: {accessModes: [ReadWriteOnce], storageClassName: disk, resources: {requests: {storage: 30Gi}}}
---
apiVersion: data.fluid.io/v1alpha1
kind: AlluxioRuntime
metadata: {name: demo}
spec:
  replicas: 1
  tieredstore:
    levels: [{mediumtype: SSD, path: /var/cache, quota: 2Gi}]
  volumes: [{name: metadata, persistentVolumeClaim: {claimName: journal}}]
  worker:
    nodeSelector: {kubernetes.io/hostname: n1}
  master:
    replicas: 1
    nodeSelector: {role: master}
    volumeMounts: [{name: metadata, mountPath: /metadata}]
    properties: {alluxio.master.journal.folder: /metadata/journal}
