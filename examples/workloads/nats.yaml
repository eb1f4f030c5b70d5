name: nats
about: A JetStream stream with three replicas keeps every acknowledged message. Without `sync_interval`, a power loss may take some.

image:
  # GOBIN=$PWD/target/nats/bin go install github.com/nats-io/nats-server/v2@v2.15.3
  copy: {/usr/bin/nats-server: ../../target/nats/bin/nats-server}
filesystem: ext4
strict_files: true
files:
  /etc/nats.conf: |
    server_name: $HOSTNAME
    jetstream {store_dir: /data, sync_interval: always}
    cluster {name: example, port: 6222, routes: ["nats://n1:6222", "nats://n2:6222", "nats://n3:6222"]}
servers:
  - {hosts: [n1, n2, n3], command: [nats-server, --config, /etc/nats.conf]}
workloads:
  - {hosts: n*, nats: {}}

for: 30s
# With these two faults, a hunt finds that JetStream stays unavailable after the disk has recovered.
storm: {without: [disk_error, disk_full]}
