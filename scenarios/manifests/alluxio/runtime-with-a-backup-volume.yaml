apiVersion: data.fluid.io/v1alpha1
kind: AlluxioRuntime
metadata:
  name: hbase
spec:
  replicas: 2
  tieredstore:
    levels:
      - mediumtype: MEM
        path: /dev/shm
        quota: 2Gi
        high: "0.95"
        low: "0.7"
  volumes: [{name: backups, hostPath: {path: /var/backups, type: DirectoryOrCreate}}]
  master:
    replicas: 1
    nodeSelector: {kubernetes.io/hostname: n1}
    volumeMounts: [{name: backups, mountPath: /backups}]
