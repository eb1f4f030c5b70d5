apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: stores.example.org}
spec:
  group: example.org
  scope: Namespaced
  names: {kind: Store, plural: stores}
  versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [replicas]
              properties:
                replicas: {type: integer, minimum: 1}
            status:
              type: object
              properties:
                replicas: {type: integer}
                observedGeneration: {type: integer}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: store-operator}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: store-operator}
rules:
  - {apiGroups: [example.org], resources: [stores, stores/status], verbs: [get, list, watch, patch]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, create, patch]}
  - {apiGroups: [""], resources: [configmaps, services], verbs: [get, create, patch]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: store-operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: store-operator}
subjects: [{kind: ServiceAccount, name: store-operator}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: store-operator}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: store-operator}}
  template:
    metadata: {labels: {app: store-operator}}
    spec:
      serviceAccountName: store-operator
      containers:
        - name: operator
          image: store-operator
          command: [python3, -m, kopf, run, --standalone, --namespace=default, /store_operator.py]
---
apiVersion: example.org/v1
kind: Store
metadata: {name: orders}
spec: {replicas: 2}
