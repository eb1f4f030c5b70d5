name: etcd-pods
about: A StatefulSet of etcd stays linearizable through a taint, and then a storm of drains, rollouts and power losses.

manifests: manifests/etcd.yaml
images:
  etcd: {packages: {etcd-server: [/usr/bin/etcd], etcd-client: [/usr/bin/etcdctl]}, entrypoint: [etcd]}
filesystem: ext4
strict_files: true

image:
  packages: {python3: [/usr/bin/python3, /usr/lib/python3.*]}
files:
  /client/workload.py: {library: python}
  /client/main.py: {from: etcd_client.py}
env: {MEMBERS: etcd-0.etcd etcd-1.etcd etcd-2.etcd}

for: 90s
steps:
  - wait: 2s
  - taint: {target: etcd-0, for: 15s}
  - wait: 15s
storm: {only: [drain, rolling_update, delete_pod, power_loss, partition], faults_per_minute: 2}
clients:
  - {hosts: [c1], command: [python3, /client/main.py, load]}
checks:
  - {hosts: [admin], command: [python3, /client/main.py, check]}
