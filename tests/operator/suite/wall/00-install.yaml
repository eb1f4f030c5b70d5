apiVersion: v1
kind: Pod
metadata: {name: wall}
spec:
  initContainers: [{name: setup, image: wall, command: [/setup]}]
  containers:
    - {name: wall, image: wall, readinessProbe: {httpGet: {port: 8443, scheme: HTTPS}}}
