name: webhook
about: On the real control plane, a pod serves a webhook, has only its own rights, and can see the past. kubectl reads its log, and runs commands in it.

manifests: webhook-manifests.yaml
nodes: 1
images:
  webhook:
    paths: [/usr/bin/python3, /usr/lib/python3.*, /usr/bin/openssl, /bin/sh]
    copy: {/webhook.py: webhook.py}
control_plane: {programs: ../../target/control-plane/bin}
ready:
  - configmap/letter --for=jsonpath={.data.stamp}=seen

image:
  paths: [/bin/sh, /bin/grep]
  copy: {/usr/bin/kubectl: ../../target/control-plane/bin/kubectl}
files:
  /check.sh: |
    set -ex
    kubectl logs deployment/stamp | grep -x 'secrets: 403'
    kubectl logs deployment/stamp | grep -x 'letter: 404 in the cache, 200 now'

    for websockets in true false; do
      export KUBECTL_REMOTE_COMMAND_WEBSOCKETS=$websockets
      code=0
      printed=$(kubectl exec deployment/stamp -- sh -c 'echo out; echo error >&2; exit 7' 2>/tmp/errors) || code=$?
      [ "$code $printed" = "7 out" ]
      grep -x error /tmp/errors
    done

for: 20s
steps:
  - kill: {target: kube-apiserver, restart_after: 2s}
  - wait: 10s
  - api_lags: {target: stamp-*, by: 1h, for: 8s}
checks:
  - {hosts: [admin], command: [sh, /check.sh]}
