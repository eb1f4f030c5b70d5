apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: painter}
rules:
  - {apiGroups: ["", apps], resources: [configmaps, pods, secrets, statefulsets], verbs: [create, delete, get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: painter}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: painter}
subjects: [{kind: ServiceAccount, name: default}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: order}
data: {colour: red}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: painter}
spec:
  selector: {matchLabels: {app: painter}}
  template:
    metadata: {labels: {app: painter}}
    spec:
      terminationGracePeriodSeconds: 1
      # The image has the habit as its argument.
      containers: [{name: painter, image: painter}]
