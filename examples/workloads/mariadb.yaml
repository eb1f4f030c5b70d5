name: mariadb
about: MariaDB with InnoDB keeps every acknowledged write.

image:
  packages: [mariadb-server]
filesystem: ext4
strict_files: true
files:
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
workloads:
  - {hosts: db, mysql: {}}

for: 30s
storm: {}
