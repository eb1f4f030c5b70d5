name: redis-cluster
about: A Redis Cluster of three shards, each with a replica.

image:
  packages: [redis-server]
filesystem: ext4
strict_files: true
files:
  /etc/cluster.conf: |
    protected-mode no
    appendonly yes
    appendfsync always
    cluster-enabled yes
    cluster-node-timeout 3000
servers:
  - {hosts: [n1, n2, n3, n4, n5, n6], command: [redis-server, /etc/cluster.conf], directory: /data}
setup:
  - hosts: [admin]
    command: [bash, -c, "sleep 1; redis-cli --cluster create n{1..6}:6379 --cluster-replicas 1 --cluster-yes"]
workloads:
  - {hosts: n*, redis: {}}

for: 30s
# Its replication is asynchronous, so a failover can take acknowledged writes.
may_lose: [n*]
storm: {}
