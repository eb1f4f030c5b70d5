apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: journal}
spec: {accessModes: [ReadWriteOnce], storageClassName: disk, resources: {requests: {storage: 30Gi}}}
---
apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: demo}
spec:
  mounts: [{name: demo, mountPoint: "https://data.example.org/set/"}]
  accessModes: [ReadWriteMany]
