name: curvine-taint
about: A taint drives the leader of Curvine's masters from its node.

manifests: manifests.yaml
filesystem: ext4
strict_files: true
roles:
  leader: {on: master-*, says: "current leader address $(HOSTNAME)."}
workloads:
  - {hosts: app-*, files: {path: /mnt/fs, durable: fsync}}

for: 70s
steps:
  - wait: 10s
  - taint: {target: leader, for: 50s}
