apiVersion: data.fluid.io/v1alpha1
kind: AlluxioRuntime
metadata:
  name: demo
spec:
  replicas: 1
  tieredstore:
    levels:
      - {mediumtype: MEM, path: /dev/shm, quota: 2Gi}
  master:
    replicas: 1
