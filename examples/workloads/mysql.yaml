name: mysql
about: MySQL keeps every acknowledged write. The workload logs in with the server's own variables.

image:
  paths: [/bin/sh, /bin/sync]
  # micromamba create -p target/mysql -c conda-forge mysql-server=9.6.0
  copy:
    /usr/local/bin/mysqld: ../../target/mysql/bin/mysqld
    /usr/local/lib: ../../target/mysql/lib
filesystem: ext4
strict_files: true
files:
  /etc/my.cnf: |
    [mysqld]
    user = root
    datadir = /data
    mysqlx = OFF
    performance_schema = OFF
    innodb_use_native_aio = OFF
    innodb_buffer_pool_size = 16M
    innodb_redo_log_capacity = 8M
    # One thread runs at a time, so a thread that spins only costs CPU time.
    innodb_spin_wait_delay = 0
    innodb_sync_spin_loops = 0
    innodb_log_writer_threads = OFF
  /start.sh: |
    if [ ! -d /data/mysql ]; then
      printf '%s;\n' "CREATE USER $MYSQL_USER IDENTIFIED BY '$MYSQL_PASSWORD'" "GRANT ALL ON *.* TO $MYSQL_USER" > /users.sql
      mysqld --initialize --init-file=/users.sql || exit
      sync
    fi
    exec mysqld
servers:
  - {hosts: [db], command: [sh, /start.sh], env: {MYSQL_USER: shop, MYSQL_PASSWORD: only-an-example}}
workloads:
  - {hosts: db, mysql: {}}

for: 30s
storm: {}
