# The Dataset and the AlluxioRuntime of Fluid's guide to three masters, and an application.
apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: hbase}
spec:
  # The guide mounts a web server. A simulation has no internet, so each node has the files.
  mounts: [{name: hbase, mountPoint: "local:///srv/hbase"}]
  accessModes: [ReadWriteMany]
---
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
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: files}
spec:
  selector: {matchLabels: {app: files}}
  template:
    metadata: {labels: {app: files}}
    spec:
      tolerations: [{operator: Exists}]
      containers:
        - name: files
          image: debian:12
          command: [sh, -c, 'test -s /hbase/CHANGES.md || seq 1000 >/hbase/CHANGES.md; sync; exec sleep inf']
          volumeMounts: [{name: files, mountPath: /hbase}]
      volumes: [{name: files, hostPath: {path: /srv/hbase, type: DirectoryOrCreate}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      containers:
        - name: app
          image: debian:12
          command: [sleep, inf]
          volumeMounts: [{name: hbase, mountPath: /data}]
      volumes: [{name: hbase, persistentVolumeClaim: {claimName: hbase}}]
