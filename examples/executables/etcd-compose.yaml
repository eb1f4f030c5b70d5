name: etcd-compose
about: A watch on etcd has no gap, duplicate or reordering, through faults in the first boot, a change of members and a storm.

compose: compose/etcd.yaml
images:
  etcd: {packages: {etcd-server: [/usr/bin/etcd], etcd-client: [/usr/bin/etcdctl]}}
filesystem: ext4
strict_files: true

image:
  packages: {python3: [/usr/bin/python3, /usr/lib/python3.*]}
files:
  /client/workload.py: {library: python}
  /client/etcd_client.py: {from: etcd_client.py}
  /client/main.py: {from: etcd_watch_client.py}
env: {MEMBERS: n1 n2 n3}

boot: {for: 3s}
for: 40s
steps:
  # etcd takes a new member only when all others have been connected for five seconds.
  - wait: 8s
  - run: {on: n1, command: etcdctl member add n4 --learner --peer-urls http://n4:2380}
  - wait: 2s
storm: {only: [partition, isolate, freeze, reset_connections, slow_link], faults_per_minute: 30}
clients:
  - {hosts: [c1, c2], command: [python3, /client/main.py, load]}
checks:
  - {hosts: [admin], command: [python3, /client/main.py, check]}
