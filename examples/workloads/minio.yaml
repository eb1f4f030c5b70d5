name: minio
about: One MinIO server keeps every acknowledged object. It does not sync its directories, so it needs `dirsync` for that.

image:
  # micromamba create -p target/minio -c conda-forge minio-server=2025.01.20.14.49.07
  copy: {/usr/bin/minio: ../../target/minio/bin/minio}
filesystem: ext4
strict_files: true
servers:
  - hosts: [store]
    command: [minio, server, /data]
    env: {MINIO_BROWSER: "off", MINIO_UPDATE: "off"}
    dirsync: true
workloads:
  - {hosts: store, s3: {}}

for: 30s
storm: {}
