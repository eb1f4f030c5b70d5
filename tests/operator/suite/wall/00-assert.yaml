apiVersion: v1
kind: Pod
metadata: {name: wall}
status:
  containerStatuses: [{ready: true}]
