apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: demo}
spec:
  mounts:
    - {mountPoint: "file:///srv/data/", name: data}
