name: valkey
about: >-
  A Valkey primary with two replicas. If the primary's clock steps back while a replica waits for its copy, that replica stays
  behind (Valkey issue 5406). A hunt finds that.

image:
  # micromamba create -p target/valkey -c conda-forge valkey-server=9.1.0
  copy:
    /usr/local/bin/valkey-server: ../../target/valkey/bin/valkey-server
    /usr/local/lib: ../../target/valkey/lib
filesystem: ext4
strict_files: true
files:
  /etc/valkey.conf: |
    protected-mode no
    appendonly yes
    appendfsync always
servers:
  - {hosts: [n1], command: [valkey-server, /etc/valkey.conf], directory: /data}
  - {hosts: [n2, n3], command: [valkey-server, /etc/valkey.conf, --replicaof, n1, "6379"], directory: /data}
workloads:
  - {hosts: n*, valkey: {}}

for: 20s
storm: {with: [clock_step]}
