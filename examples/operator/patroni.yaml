name: patroni
about: Patroni keeps its leader lock in the Kubernetes API, and PostgreSQL keeps every acknowledged write.

# docs/how-to/operators.md has the commands that install the control plane and Patroni.
manifests: patroni-manifests.yaml
nodes: 3
images:
  patroni:
    packages:
      python3: [/usr/bin/python3, /usr/lib/python3.*]
      postgresql-15: [/usr/lib/postgresql/15, /usr/share/postgresql/15, /usr/share/zoneinfo/UTC, /bin/sh]
    copy: {/patroni: ../../target/patroni}
    users: [postgres]
    user: postgres
    env: {PYTHONPATH: /patroni, PYTHONDONTWRITEBYTECODE: "1", PATH: "/usr/lib/postgresql/15/bin:/usr/bin"}
filesystem: ext4

control_plane:
  programs: ../../target/control-plane/bin
  # These have the names of the leader and of its synchronous standby.
  ignore: ["configmaps/db-*"]
workloads:
  - {hosts: [db-*], postgres: {}}

for: 90s
storm: {}
