apiVersion: v1
kind: Service
metadata:
  name: registry
spec:
  clusterIP: None
  selector: {app: registry}
  ports: [{name: grpc, port: 7000}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: registry
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: registry}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: registry
spec:
  serviceName: registry
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: registry}
  template:
    metadata:
      labels: {app: registry}
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: registry
          image: example/registry:1.0
          args: ["registry-0.registry:7000", "registry-1.registry:7000", "registry-2.registry:7000"]
          workingDir: /data
          readinessProbe: {tcpSocket: {port: 7000}, periodSeconds: 2}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
