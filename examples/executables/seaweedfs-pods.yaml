# micromamba create -p target/seaweedfs -c conda-forge seaweedfs=4.18
name: seaweedfs-pods
about: SeaweedFS as pods. Its leader is killed, and a taint moves its filer. The application's image has only `sleep`.

manifests: manifests/seaweedfs.yaml
images:
  seaweedfs: {copy: {/usr/bin/weed: ../../target/seaweedfs/bin/weed}, packages: [fuse3], entrypoint: [weed]}
  app: {paths: [/bin/sleep]}
filesystem: ext4
strict_files: true

roles:
  leader: {on: master-*, says: "] $(HOSTNAME).master:9333.19333 becomes leader"}
workloads:
  - {hosts: app-*, files: {path: /mnt/fs, durable: fsync}}

for: 2m
steps:
  - wait: 5s
  - kill: {target: leader, restart_after: 20s}
  - wait: 60s
  - taint: {target: filer-0, for: 50s}
