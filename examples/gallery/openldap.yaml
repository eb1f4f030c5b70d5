name: openldap
about: OpenLDAP with LMDB keeps every acknowledged entry.

image:
  packages: [slapd, python3-ldap]
filesystem: ext4
strict_files: true
files:
  /client/workload.py: {library: python}
  /client/main.py: {from: openldap_client.py}
  /etc/example.conf: |
    include /etc/ldap/schema/core.schema
    modulepath /usr/lib/ldap
    moduleload back_mdb
    sizelimit unlimited
    database mdb
    directory /data
    suffix o=example
    rootdn cn=admin,o=example
    rootpw example
  /etc/example.ldif: |
    dn: o=example
    objectClass: organization
  /start.sh: |
    if [ ! -f data.mdb ]; then
      slapadd -f /etc/example.conf -l /etc/example.ldif || exit
      sync
    fi
    exec slapd -f /etc/example.conf -h ldap://:3890 -d none

servers:
  - {hosts: [db], command: [sh, /start.sh], user: openldap, directory: /data}
setup:
  - {hosts: [admin], command: [python3, /client/main.py, wait]}

for: 30s
storm: {faults_per_minute: 10}
clients:
  - {hosts: [c1, c2], command: [python3, /client/main.py, load]}
checks:
  - {hosts: [admin], command: [python3, /client/main.py, check]}
