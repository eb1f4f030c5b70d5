name: redis
about: >-
  A Redis master, two replicas and three Sentinels. Redis syncs each write, but replicates it later, so a failover can lose
  acknowledged writes. A hunt finds that.

image:
  packages:
    redis-server: [/usr/bin/redis-server]
    redis-sentinel: [/usr/bin/redis-sentinel]
    python3: [/usr/bin/python3, /usr/lib/python3.*]
    coreutils: [/bin/sleep]
strict_files: true
files:
  /client/workload.py: {library: python}
  /client/main.py: {from: redis_client.py}
  /etc/common.conf: |
    protected-mode no
    appendonly yes
    appendfsync always
    repl-diskless-sync-delay 0
env: {SENTINELS: s1 s2 s3}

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
    command: [redis-sentinel, /data/sentinel.conf]
    files:
      /data/sentinel.conf: |
        sentinel resolve-hostnames yes
        sentinel monitor main r1 6379 2
        sentinel down-after-milliseconds main 1000
        sentinel failover-timeout main 5000
setup:
  # A Sentinel asks the master for its replicas every ten seconds.
  - {hosts: [admin], command: [sleep, "11"]}
  - {hosts: [admin], command: [python3, /client/main.py, wait]}

for: 30s
storm: {}
clients:
  - {hosts: [c1, c2], command: [python3, /client/main.py, load]}
checks:
  # Time for the Sentinels to demote an old master.
  - {hosts: [admin], command: [sleep, "20"]}
  - {hosts: [admin], command: [python3, /client/main.py, check]}
