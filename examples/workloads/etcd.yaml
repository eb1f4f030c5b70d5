name: etcd
about: Three members of etcd stay linearizable, and keep every acknowledged write.

image:
  packages:
    etcd-server: [/usr/bin/etcd]
filesystem: ext4
strict_files: true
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
workloads:
  - {hosts: n*, etcd: {}}

for: 30s
storm: {}
