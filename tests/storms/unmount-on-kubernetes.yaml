name: unmount-on-kubernetes
about: An operator takes a slow bucket out of the dataset while files are written, and Fluid unmounts it.
nodes: [node-a, node-b, node-c]
kubernetes: {fluid: goosefs}
manifests:
  - manifests/runtime.yaml
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - {mountPoint: "https://mirror.example/docs/", name: docs}
          - mountPoint: s3://data/
            name: data
            options: {fs.s3.endpoint: store.example, fs.s3.accessKeyId: made-up-id, fs.s3.accessKeySecret: made-up-key}
under_stores:
  - {url: "s3://data/", endpoint: store.example, files: [{path: a.txt, size: 70000}]}
  - {url: "https://mirror.example/docs/", files: [{path: b.txt, size: 3000}]}
workload: {clients: 0, root: /data/work, programs: [writes], file_size: {min: 0, max: 100}}
# Fluid unmounts in its next round, which can be 90 s away. Uploads must still be pending then.
steps: [{wait: 2s}, {store_fails: {target: store.example, answers: slow, odds: 1/4, for: 100s}}]
storm:
  for: 100s
  faults: [store_fails]
  commands:
    - >-
      kubectl patch dataset demo --type=merge -p '{"spec":{"mounts":[{"mountPoint":"https://mirror.example/docs/","name":"docs"}]}}'
