name: etcd
about: Three members of etcd stay linearizable, and keep every acknowledged write.

image:
  packages:
    etcd-server: [/usr/bin/etcd]
    python3: [/usr/bin/python3, /usr/lib/python3.*]
strict_files: true
files:
  /client/workload.py: {library: python}
  /client/main.py: {from: etcd_client.py}
env: {MEMBERS: n1 n2 n3}

servers:
  - hosts: [n1, n2, n3]
    command:
      - etcd
      - --name=$(HOSTNAME)
      - --data-dir=/data
      - --listen-client-urls=http://0.0.0.0:2379
      - --listen-peer-urls=http://0.0.0.0:2380
      - --advertise-client-urls=http://$(HOSTNAME):2379
      - --initial-advertise-peer-urls=http://$(HOSTNAME):2380
      - --initial-cluster=n1=http://n1:2380,n2=http://n2:2380,n3=http://n3:2380
setup:
  - {hosts: [admin], command: [python3, /client/main.py, wait]}

for: 40s
storm: {}
clients:
  - {hosts: [c1, c2], command: [python3, /client/main.py, load]}
checks:
  - {hosts: [admin], command: [python3, /client/main.py, check]}
