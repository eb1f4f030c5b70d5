apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: yard}
spec: {resources: {requests: {storage: 2Gi}}}
