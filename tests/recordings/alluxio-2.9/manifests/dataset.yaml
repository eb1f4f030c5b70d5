apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata:
  name: demo
spec:
  mounts:
    - mountPoint: s3://demo/set/
      name: demo
      options:
        alluxio.underfs.s3.endpoint: http://store.example.org
        alluxio.user.file.writetype.default: CACHE_THROUGH
        aws.accessKeyId: example-id
        aws.secretKey: example-key
