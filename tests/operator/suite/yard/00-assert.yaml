apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: yard}
status: {phase: Bound}
