name: redis-sentinel
about: Redis replicates a write after it has acknowledged it, so a failover by Sentinel can lose the write. A hunt finds that.

image:
  packages: {redis-server: [/usr/bin/redis-server]}
filesystem: ext4
strict_files: true
files:
  /etc/common.conf: |
    protected-mode no
    appendonly yes
    appendfsync always
    repl-diskless-sync-delay 0
servers:
  - hosts: [r1]
    command: [redis-server, /data/redis.conf]
    directory: /data
    files: {/data/redis.conf: "include /etc/common.conf\n"}
  - hosts: [r2, r3]
    command: [redis-server, /data/redis.conf]
    directory: /data
    files: {/data/redis.conf: "include /etc/common.conf\nreplicaof r1 6379\n"}
  - hosts: [s1, s2, s3]
    command: [redis-server, /data/sentinel.conf, --sentinel]
    files:
      /data/sentinel.conf: |
        sentinel resolve-hostnames yes
        sentinel monitor main r1 6379 2
        sentinel down-after-milliseconds main 1000
        sentinel failover-timeout main 5000
workloads:
  - {hosts: [r*, s*], redis: {}}

for: 30s
storm: {}
