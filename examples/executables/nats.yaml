name: nats
about: A JetStream stream with three replicas must keep every acknowledged message while a minority fails.

image:
  packages: [nats-server, python3]
filesystem: ext4
strict_files: true
files:
  /client/workload.py: {library: python}
  /client/main.py: {from: nats_client.py}
  /etc/nats.conf: |
    server_name: $HOSTNAME
    jetstream {store_dir: /data}
    cluster {name: example, port: 6222, routes: ["nats://n1:6222", "nats://n2:6222", "nats://n3:6222"]}
env: {MEMBERS: n1 n2 n3}

servers:
  - {hosts: [n1, n2, n3], command: [nats-server, --config, /etc/nats.conf], user: nats, directory: /data}
setup:
  - {hosts: [admin], command: [python3, /client/main.py, wait]}

for: 30s
# NATS acknowledges a message before it syncs it, so power losses of a majority can take the message.
storm: {faults_per_minute: 10, spare_majority: true}
clients:
  - {hosts: [c1, c2], command: [python3, /client/main.py, load]}
checks:
  - {hosts: [admin], command: [python3, /client/main.py, check]}
