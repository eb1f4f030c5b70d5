apiVersion: chainsaw.kyverno.io/v1alpha1
kind: Test
metadata: {name: blue}
spec:
  steps:
    - try:
        - patch:
            resource: {apiVersion: v1, kind: ConfigMap, metadata: {name: order}, data: {colour: blue}}
        - assert:
            resource: {apiVersion: v1, kind: ConfigMap, metadata: {name: coat, (length(labels)): 1}}
        - script: {content: echo done}
