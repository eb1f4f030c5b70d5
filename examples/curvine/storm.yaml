name: curvine-storm
about: Storms on Curvine, on plain hosts. Its elections are quick and its snapshots frequent, so that a short run has many.

image: {copy: {/usr/local/bin/curvine-server: curvine-server, /usr/local/bin/curvine-fuse: curvine-fuse}, packages: [fuse3]}
files:
  /etc/curvine.toml: {from: storm.toml}
filesystem: ext4
strict_files: true

servers:
  - hosts: [m1, m2, m3]
    env: {CURVINE_MASTER_HOSTNAME: $(HOSTNAME)}
    command: [curvine-server, --service, master, --conf, /etc/curvine.toml]
  - hosts: [w1, w2]
    env: {CURVINE_WORKER_HOSTNAME: $(HOSTNAME)}
    command: [curvine-server, --service, worker, --conf, /etc/curvine.toml]
  # A killed daemon leaves a dead mount.
  - hosts: [app1, app2]
    command: [sh, -c, "fusermount -uzq /mnt/fs; mkdir -p /mnt/fs; exec curvine-fuse --conf /etc/curvine.toml --mnt-path /mnt/fs"]

roles:
  leader: {on: [m1, m2, m3], says: "current leader address $(HOSTNAME):"}
workloads:
  - {hosts: [app1, app2], files: {path: /mnt/fs, durable: fsync}}

for: 20s
storm: {}
