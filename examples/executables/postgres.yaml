name: postgres
about: PostgreSQL with a synchronous standby keeps every acknowledged insert. With `fsync = off` it does not survive a power loss.

image:
  packages: [postgresql-15, python3-psycopg2]
filesystem: ext4
strict_files: true
files:
  /client/workload.py: {library: python}
  /client/main.py: {from: postgres_client.py}
  /etc/pg_hba.conf: |
    host all all all trust
    host replication all all trust
  /etc/postgresql.conf: |
    listen_addresses = '*'
    unix_socket_directories = '/tmp'
    hba_file = '/etc/pg_hba.conf'
    shared_buffers = 16MB
    synchronous_standby_names = '*'
    wal_keep_size = 64MB
  /start.sh: |
    if [ ! -e PG_VERSION ]; then
      case $HOSTNAME in
        primary) initdb --wal-segsize 1 || exit ;;
        standby) chmod 700 .; until pg_basebackup -h primary -D . -R -c fast; do sleep 1; done ;;
      esac
    fi
    exec postgres --config-file=/etc/postgresql.conf
env: {PGDATA: /data, PATH: "/usr/lib/postgresql/15/bin:/usr/bin"}

servers:
  - {hosts: [primary, standby], command: [sh, /start.sh], user: postgres, directory: /data}
setup:
  - {hosts: [admin], command: [python3, /client/main.py, wait]}

for: 30s
storm: {faults_per_minute: 20}
clients:
  - {hosts: [c1, c2], command: [python3, /client/main.py, load]}
checks:
  - {hosts: [admin], command: [python3, /client/main.py, check]}
