# The files of the dataset on each node, and a pod that mounts the dataset.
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
      nodeSelector: {kubernetes.io/hostname: node-1}
      containers:
        - name: app
          image: debian:12
          command: [sleep, inf]
          volumeMounts: [{name: hbase, mountPath: /data}]
      volumes: [{name: hbase, persistentVolumeClaim: {claimName: hbase}}]
