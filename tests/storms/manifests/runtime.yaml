apiVersion: data.fluid.io/v1alpha1
kind: GooseFSRuntime
metadata: {name: demo}
spec:
  replicas: 2
  master: {replicas: 3}
  tieredstore: {levels: [{mediumtype: SSD, path: /mnt/ssd, quota: 300Ki}]}
