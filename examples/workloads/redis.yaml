name: redis
about: A Redis that syncs each write keeps every acknowledged write.

image:
  packages: {redis-server: [/usr/bin/redis-server]}
filesystem: ext4
strict_files: true
servers:
  - hosts: [db]
    command: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
    directory: /data
workloads:
  - {hosts: db, redis: {}}

for: 30s
storm: {}
