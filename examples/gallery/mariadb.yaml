name: mariadb
about: MariaDB with InnoDB keeps every acknowledged insert.

image:
  packages: [mariadb-server, python3-pymysql]
filesystem: ext4
strict_files: true
files:
  /client/workload.py: {library: python}
  /client/main.py: {from: mariadb_client.py}
  /etc/example.cnf: |
    [mariadbd]
    datadir = /data
    socket = /tmp/mariadb.sock
    skip_grant_tables
    innodb_log_file_size = 8M
    innodb_buffer_pool_size = 16M
  /start.sh: |
    if [ ! -d mysql ]; then
      mariadb-install-db --defaults-file=/etc/example.cnf || exit
      sync
    fi
    exec mariadbd --defaults-file=/etc/example.cnf

servers:
  - {hosts: [db], command: [sh, /start.sh], user: mysql, directory: /data}
setup:
  - {hosts: [admin], command: [python3, /client/main.py, wait]}

for: 30s
storm: {faults_per_minute: 10}
clients:
  - {hosts: [c1, c2], command: [python3, /client/main.py, load]}
checks:
  - {hosts: [admin], command: [python3, /client/main.py, check]}
