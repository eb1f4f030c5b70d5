apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: yard}
status: {capacity: {storage: 2Gi}}
