# micromamba create -p target/seaweedfs -c conda-forge seaweedfs=4.18
name: seaweedfs
about: SeaweedFS on hosts, with the built-in workload on two mounts. Its leader is killed twice.

image:
  copy: {/usr/bin/weed: ../../target/seaweedfs/bin/weed}
  packages: [fuse3]
filesystem: ext4
strict_files: true

servers:
  - hosts: [m1, m2, m3]
    directory: /data
    command: [weed, master, -ip=$(HOSTNAME), -mdir=/data, "-peers=m1:9333,m2:9333,m3:9333", -defaultReplication=001, -volumeSizeLimitMB=64, -telemetry=false]
  - hosts: [v1, v2]
    directory: /data
    command: [weed, volume, -ip=$(HOSTNAME), -dir=/data, "-master=m1:9333,m2:9333,m3:9333"]
  - hosts: [filer]
    directory: /data
    command: [weed, filer, -ip=filer, -defaultStoreDir=/data, "-master=m1:9333,m2:9333,m3:9333"]
  # A killed daemon leaves a dead mount.
  - hosts: [app1, app2]
    command: [sh, -c, "fusermount -uzq /mnt/fs; mkdir -p /mnt/fs; exec weed mount -filer=filer:8888 -dir=/mnt/fs"]

roles:
  leader: {on: [m1, m2, m3], says: "] $(HOSTNAME):9333.19333 becomes leader"}
workloads:
  - {hosts: [app1, app2], files: {path: /mnt/fs, durable: fsync}}

for: 100s
steps:
  - wait: 2s
  - kill: {target: leader, restart_after: 25s}
  - wait: 50s
  - kill: {target: leader, restart_after: 25s}
