name: postgres-transactions
about: PostgreSQL's SERIALIZABLE is serializable. With READ COMMITTED or REPEATABLE READ as the LEVEL, the check finds a cycle.

image:
  packages: [postgresql-15, python3-psycopg2]
filesystem: ext4
strict_files: true
files:
  /client/workload.py: {library: python}
  /client/main.py: {from: postgres_transactions_client.py}
  /etc/pg_hba.conf: host all all all trust
  /start.sh: |
    [ -e PG_VERSION ] || initdb --wal-segsize 1 || exit
    exec postgres -h '*' -k /tmp --hba-file=/etc/pg_hba.conf --shared-buffers=16MB --deadlock-timeout=50ms \
      --idle-in-transaction-session-timeout=5s
env: {LEVEL: SERIALIZABLE, PGDATA: /data, PATH: "/usr/lib/postgresql/15/bin:/usr/bin"}
isolation: serializable

servers:
  - {hosts: [db], command: [sh, /start.sh], user: postgres, directory: /data}
setup:
  - {hosts: [admin], command: [python3, /client/main.py, wait]}

for: 30s
storm: {only: [kill, power_loss, reset_connections], faults_per_minute: 6}
clients:
  - {hosts: [c1, c2, c3, c4], command: [python3, /client/main.py, load]}
checks:
  - {hosts: [admin], command: [python3, /client/main.py, check]}
