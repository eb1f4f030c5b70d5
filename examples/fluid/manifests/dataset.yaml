# The Dataset of Fluid's guide.
apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: hbase}
spec:
  # The guide mounts a web server. A simulation has no internet, so each node has the files.
  mounts: [{name: hbase, mountPoint: "local:///srv/hbase"}]
  accessModes: [ReadWriteMany]
