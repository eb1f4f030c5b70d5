name: curvine-volume-restore
about: The volumes of Curvine's masters go back by ten seconds, while its workers and mounts run.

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
  - restore_volumes: {target: [master-0, master-1, master-2], for: 10s}
