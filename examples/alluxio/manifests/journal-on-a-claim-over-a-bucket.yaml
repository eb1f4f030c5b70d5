# One master with its journal on a claim. Every file is in the bucket when its close has completed.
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
      mountPoint: s3://demo/set/
      options:
        alluxio.underfs.s3.endpoint: http://store.example.org
        aws.accessKeyId: example-id
        aws.secretKey: example-key
---
apiVersion: data.fluid.io/v1alpha1
kind: AlluxioRuntime
metadata: {name: demo}
spec:
  replicas: 1
  tieredstore:
    levels: [{mediumtype: SSD, path: /var/cache, quota: 2Gi}]
  volumes: [{name: metadata, persistentVolumeClaim: {claimName: journal}}]
  properties:
    alluxio.user.file.writetype.default: CACHE_THROUGH
    # With the caches of the mount, the application would go on seeing what it saw before a restore.
    alluxio.user.metadata.cache.enabled: "false"
  fuse:
    args: [fuse, "--fuse-opts=rw,allow_other,attr_timeout=0,entry_timeout=0"]
  master:
    volumeMounts: [{name: metadata, mountPath: /metadata}]
    # Alluxio never syncs the UFS journal, so a snapshot of that may be unreadable.
    properties: {alluxio.master.journal.folder: /metadata/journal, alluxio.master.journal.type: EMBEDDED}
---
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  containers:
    - {name: app, image: busybox, command: [sleep, "100000"], volumeMounts: [{name: data, mountPath: /data}]}
  volumes: [{name: data, persistentVolumeClaim: {claimName: demo}}]
