apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: yard}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: v1
kind: Pod
metadata: {name: yard}
spec:
  containers: [{name: yard, image: wall, volumeMounts: [{name: yard, mountPath: /yard}]}]
  volumes: [{name: yard, persistentVolumeClaim: {claimName: yard}}]
