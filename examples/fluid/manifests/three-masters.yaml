# The AlluxioRuntime of Fluid's guide to three masters.
apiVersion: data.fluid.io/v1alpha1
kind: AlluxioRuntime
metadata: {name: hbase}
spec:
  replicas: 2
  tieredstore:
    levels: [{mediumtype: MEM, path: /dev/shm, quota: 2Gi, high: "0.95", low: "0.7"}]
  # All JVMs share the memory of your machine.
  jvmOptions: &small [-Xmx512m, -XX:+UseSerialGC]
  master: {replicas: 3, jvmOptions: *small}
  worker: {jvmOptions: *small}
  fuse: {jvmOptions: *small}
