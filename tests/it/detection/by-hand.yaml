name: by-hand
about: A small cache on Kubernetes, to which a test adds its steps.
verdict: by_budget_as_written
seed: 1
nodes: [n1]
manifests: [set.yaml]
kubernetes: {by_hand: true, files: [load.yaml, app.yaml]}
inline_files:
  set.yaml: |
    apiVersion: data.fluid.io/v1alpha1
    kind: Dataset
    metadata: {name: set}
    spec:
      accessModes: [ReadWriteMany]
      mounts:
        - mountPoint: s3://bucket/
          name: set
          options:
            fs.s3.endpoint: store.example
            fs.s3.accessKeyId: made-up-id
            fs.s3.accessKeySecret: made-up-key
            alluxio.user.file.writetype.default: ASYNC_THROUGH
    ---
    apiVersion: data.fluid.io/v1alpha1
    kind: AlluxioRuntime
    metadata: {name: set}
    spec:
      replicas: 1
      tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
  load.yaml: |
    apiVersion: data.fluid.io/v1alpha1
    kind: DataLoad
    metadata: {name: warm}
    spec: {dataset: {name: set, namespace: default}}
  app.yaml: |
    apiVersion: v1
    kind: Pod
    metadata: {name: app}
    spec:
      containers: [{name: app, image: nginx, volumeMounts: [{name: data, mountPath: /data}]}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: set}}]
under_stores:
  - url: s3://bucket/
    endpoint: store.example
    files: [{path: a, size: 9000}, {path: b, size: 5000}]
workload: {clients: 0, root: /set/work}
steps:
  - run: kubectl create -f set.yaml
