apiVersion: v1
kind: ConfigMap
metadata:
  name: web-settings
  labels: {release-2: current}
data: {greeting: hello-2, only-in-2: "yes"}
---
apiVersion: v1
kind: Service
metadata: {name: web-front}
spec:
  selector: {app: web-front}
  ports: [{name: http, port: 8082}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web-front}
spec:
  replicas: 3
  selector: {matchLabels: {app: web-front}}
  template:
    metadata: {labels: {app: web-front}}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: app
          image: nginx:1.22
          resources: {requests: {cpu: 200m, memory: 64Mi}}
          env: [{name: RELEASE_2, value: "yes"}]
          readinessProbe: {exec: {command: [test, -d, /tmp]}, periodSeconds: 5}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: web-front}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: web-agent}
spec:
  selector: {matchLabels: {app: web-agent}}
  template:
    metadata: {labels: {app: web-agent}}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: app
          image: nginx:1.22
          resources: {requests: {cpu: 200m, memory: 64Mi}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web-store}
spec:
  serviceName: web-store
  replicas: 1
  selector: {matchLabels: {app: web-store}}
  template:
    metadata: {labels: {app: web-store}}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: app
          image: nginx:1.22
          resources: {requests: {cpu: 200m, memory: 64Mi}}
          env:
            - {name: GREETING, valueFrom: {configMapKeyRef: {name: web-settings, key: greeting}}}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          volumeMounts: [{name: scratch, mountPath: /scratch}, {name: settings, mountPath: /settings}]
      initContainers:
        - name: prepare
          image: busybox
          command: [/bin/sh, -c, echo prepared > /scratch/state]
          volumeMounts: [{name: scratch, mountPath: /scratch}]
      volumes: [{name: scratch, emptyDir: {}}, {name: settings, configMap: {name: web-settings}}]
