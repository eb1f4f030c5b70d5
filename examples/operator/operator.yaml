name: operator
about: An operator for Kopf scales one Store and creates another, on the real control plane.

# docs/how-to/operators.md has the commands that install the control plane and Kopf.
manifests: manifests.yaml
nodes: 2
images:
  store: {packages: {busybox: [/bin/busybox]}}
  store-operator:
    packages: {python3: [/usr/bin/python3, /usr/lib/python3.*]}
    copy:
      /kopf: ../../target/kopf
      /store_operator.py: store_operator.py
    env: {PYTHONPATH: /kopf, PYTHONDONTWRITEBYTECODE: "1"}

control_plane:
  programs: ../../target/control-plane/bin
  changes:
    - patch store/orders --type=merge -p '{"spec":{"replicas":1}}'
    - patch store/orders --type=merge -p '{"spec":{"replicas":3}}'
    - create -f /users.yaml
files:
  /users.yaml: |
    apiVersion: example.org/v1
    kind: Store
    metadata: {name: users}
    spec: {replicas: 1}
ready:
  - store/orders --for=jsonpath={.status.replicas}
  - store/users --for=jsonpath={.status.replicas}=1

for: 40s
storm: {}
