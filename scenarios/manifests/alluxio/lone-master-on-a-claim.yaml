apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: journal}
spec: {accessModes: [ReadWriteOnce], storageClassName: disk, resources: {requests: {storage: 30Gi}}}
---
apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: demo}
spec:
  accessModes: [ReadWriteMany]
  mounts:
    - name: demo
      path: /
      mountPoint: s3://demo/set/
      options: {alluxio.underfs.s3.endpoint: "http://store.example.org", aws.accessKeyId: example-id, aws.secretKey: example-key}
---
apiVersion: data.fluid.io/v1alpha1
kind: AlluxioRuntime
metadata: {name: demo}
spec:
  replicas: 2
  tieredstore:
    levels: [{mediumtype: SSD, path: /var/cache, quota: 2Gi}]
  volumes: [{name: metadata, persistentVolumeClaim: {claimName: journal}}]
  master:
    volumeMounts: [{name: metadata, mountPath: /metadata}]
    properties: {alluxio.master.journal.folder: /metadata/journal}
