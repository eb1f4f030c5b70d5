apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: stamp}
rules:
  - {apiGroups: [admissionregistration.k8s.io], resources: [mutatingwebhookconfigurations], verbs: [patch]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: stamp}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: stamp}
subjects: [{kind: ServiceAccount, name: default, namespace: default}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: stamp}
webhooks:
  - name: stamp.example.org
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {name: stamp, namespace: default}}
    objectSelector: {matchLabels: {stamp: wanted}}
    rules: [{apiGroups: [""], apiVersions: [v1], resources: [configmaps], operations: [CREATE]}]
---
apiVersion: v1
kind: Service
metadata: {name: stamp}
spec:
  selector: {app: stamp}
  ports: [{port: 443, targetPort: 8443}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: stamp}
spec:
  selector: {matchLabels: {app: stamp}}
  template:
    metadata: {labels: {app: stamp}}
    spec:
      containers:
        - name: webhook
          image: webhook
          command: [python3, -u, /webhook.py]
          readinessProbe: {httpGet: {scheme: HTTPS, port: 8443}, periodSeconds: 2}
---
# The API server refuses this object until the webhook answers.
apiVersion: v1
kind: ConfigMap
metadata: {name: letter, labels: {stamp: wanted}}
