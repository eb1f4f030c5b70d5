apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: shelf.example.org}
spec: {attachRequired: false, podInfoOnMount: true}
---
apiVersion: v1
kind: Secret
metadata: {name: shelf}
stringData: {password: only-for-this-example}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: shelf}
spec:
  selector: {matchLabels: {app: shelf}}
  template:
    metadata: {labels: {app: shelf}}
    spec:
      hostNetwork: true
      terminationGracePeriodSeconds: 2
      tolerations: [{operator: Exists}]
      containers:
        - name: plugin
          image: shelf
          command: [python3, /plugin.py, /shelf]
          securityContext: {privileged: true}
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: PASSWORD, valueFrom: {secretKeyRef: {name: shelf, key: password}}}
          volumeMounts:
            - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional}
            - {name: data, mountPath: /shelf}
      volumes:
        - {name: kubelet, hostPath: {path: /var/lib/kubelet, type: Directory}}
        - {name: data, hostPath: {path: /var/lib/shelf, type: DirectoryOrCreate}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: files}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Gi}
  storageClassName: shelf
  csi:
    driver: shelf.example.org
    volumeHandle: files
    volumeAttributes: {fuse: "yes"}
    nodeStageSecretRef: {name: shelf, namespace: default}
  # The plugin gives its node this label when it registers.
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: shelf.example.org/node, operator: In, values: [node-1]}]}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: files}
spec: {accessModes: [ReadWriteOnce], storageClassName: shelf, resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: app
          image: app
          command: [busybox, sleep, inf]
          volumeMounts: [{name: files, mountPath: /data}]
      volumes: [{name: files, persistentVolumeClaim: {claimName: files}}]
