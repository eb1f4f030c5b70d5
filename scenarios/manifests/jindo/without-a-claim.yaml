apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: demo}
spec:
  accessModes: [ReadWriteMany]
  mounts:
    - mountPoint: oss://example/data/
      name: data
      path: /
      options: {fs.oss.endpoint: oss.example.org, fs.oss.accessKeyId: example-id, fs.oss.accessKeySecret: example-key}
---
apiVersion: data.fluid.io/v1alpha1
kind: JindoRuntime
metadata: {name: demo}
spec:
  replicas: 1
  tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
