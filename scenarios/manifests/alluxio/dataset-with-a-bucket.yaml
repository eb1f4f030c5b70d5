apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata:
  name: hbase
spec:
  accessModes: [ReadWriteMany]
  mounts:
    - mountPoint: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
      name: hbase
    - mountPoint: s3://results/
      name: results
      options:
        alluxio.underfs.s3.endpoint: s3.example.org
        aws.accessKeyId: made-up-results-id
        aws.secretKey: made-up-results-key
        alluxio.user.file.writetype.default: ASYNC_THROUGH
