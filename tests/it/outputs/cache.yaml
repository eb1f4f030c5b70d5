apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: demo}
spec:
  sharedOptions: {fs.azure.account.key.demo.blob.core.windows.net: hush+azure/key==}
  mounts:
    - mountPoint: s3://demo/set/
      name: demo
      options:
        fs.s3.endpoint: http://store.example.org
        aws.accessKeyId: hush-key-id
        aws.secretKey: hush-secret-key
        fs.s3a.secret.key: 'a "quoted" hush'
        fs.s3a.proxy.password: hush1
        name: an-option
        value: another-option
        proxy: http://me:hush-in-url@proxy.example.org
---
apiVersion: data.fluid.io/v1alpha1
kind: AlluxioRuntime
metadata: {name: demo}
spec:
  replicas: 1
  properties: {fs.cosn.userinfo.secretKey: hush-property}
  tieredstore: {levels: [{mediumtype: MEM, path: /dev/shm, quota: 1Gi}]}
---
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  containers: [{name: app, image: nginx, env: [{name: AWS_SECRET_ACCESS_KEY, value: hush-in-a-pod}]}]
