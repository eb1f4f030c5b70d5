name: curvine-leader-crash
about: The leader of Curvine's three masters is killed.

manifests: manifests.yaml
filesystem: ext4
strict_files: true
roles:
  leader: {on: master-*, says: "current leader address $(HOSTNAME)."}
workloads:
  - {hosts: app-*, files: {path: /mnt/fs, durable: fsync}}

for: 1m
steps:
  - wait: 10s
  - kill: {target: leader, restart_after: 40s}
