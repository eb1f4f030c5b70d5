apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: cache}
spec:
  mounts: [{name: set, mountPoint: "https://data.example/set/"}]
---
apiVersion: data.fluid.io/v1alpha1
kind: AlluxioRuntime
metadata: {name: cache}
spec:
  master: {replicas: 3}
  replicas: 3
  tieredstore:
    levels: [{mediumtype: SSD, path: /mnt/ssd, quota: 1Gi}]
