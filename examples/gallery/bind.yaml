name: bind
about: BIND keeps every acknowledged dynamic update.

image:
  packages: [bind9, python3-dnspython]
filesystem: ext4
strict_files: true
files:
  /client/workload.py: {library: python}
  /client/main.py: {from: bind_client.py}
  /etc/example.conf: |
    options {
      directory "/data";
      pid-file none;
      session-keyfile none;
      listen-on port 5300 { any; };
      listen-on-v6 { none; };
      recursion no;
      dnssec-validation no;
      notify no;
    };
    controls {};
    zone "example" {
      type primary;
      file "zone";
      allow-update { any; };
      allow-transfer { any; };
    };
  /etc/example.zone: |
    $TTL 60
    @ SOA db. admin. 1 60 60 60 60
    @ NS db.
  /start.sh: |
    if [ ! -f zone ]; then
      cp /etc/example.zone zone || exit
      sync
    fi
    exec named -g -c /etc/example.conf

servers:
  - {hosts: [db], command: [sh, /start.sh], user: bind, directory: /data}
setup:
  - {hosts: [admin], command: [python3, /client/main.py, wait]}

for: 30s
storm: {faults_per_minute: 10}
clients:
  - {hosts: [c1, c2], command: [python3, /client/main.py, load]}
checks:
  - {hosts: [admin], command: [python3, /client/main.py, check]}
