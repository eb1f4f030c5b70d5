# yaml-language-server: $schema=../schema.json
name: goosefs-pod-unseen-by-its-statefulset
about: >-
  A master's pod is created and deleted while the controller's watch is broken. No event tells of it, and the pod is still created again.

kubernetes: {fluid: goosefs}
nodes: [n1, n2, n3]
manifests:
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - {mountPoint: "https://files.example.org/data/", name: data}
      ---
      apiVersion: data.fluid.io/v1alpha1
      kind: GooseFSRuntime
      metadata: {name: demo}
      spec:
        replicas: 1
        master: {replicas: 3}
        tieredstore: {levels: [{mediumtype: SSD, path: /mnt/cache, quota: 1Gi}]}
under_stores:
  - url: https://files.example.org/data/
    files: [{path: a, size: 9000}]
workload: {clients: 0, tail: 1s}
steps:
  - api_fails: {target: kube-controller-manager, answers: expired}
  - run: kubectl delete pod demo-master-2 --force --grace-period=0
  - moment: {says: "log *: create pod", within: 60s}
  - wait: 100ms
  - run: kubectl delete pod demo-master-2 --force --grace-period=0
  - heal: all
  - wait: 320s
  - run: kubectl get pod demo-master-2
  - expect: {output: {contains: [Running]}}
