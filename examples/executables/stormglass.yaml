name: stormglass
about: >-
  Our own cache as it is shipped: `stormglass serve` and `stormglass mount`, with the built-in workload on two kernel mounts, under a storm.

image:
  packages: [python3]
  # The program that runs this scenario.
  copy: {/usr/local/bin/stormglass: /proc/self/exe}
files:
  /keys/hand-out.py: |
    import socket
    listener = socket.create_server(("", 7000))
    for _ in range(6):
        with listener.accept()[0] as host:
            host.sendall(open("/conf/server.json", "rb").read())
  /keys/start: |
    until [[ -s $STORMGLASS_CONFIG ]]; do
      sleep 1
      (umask 077; cat </dev/tcp/admin/7000 >"$STORMGLASS_CONFIG"; sync)
    done
    exec stormglass "$@"
env: {STORMGLASS_CONFIG: /etc/cluster.json}
filesystem: ext4
strict_files: true

servers:
  - hosts: [m1, m2, m3]
    command: [bash, /keys/start, serve, master, --id, $(NUMBER), --data, /data, --listen, 0.0.0.0]
  - hosts: [worker]
    command: [bash, /keys/start, serve, worker, --address, "worker:29998", --data, /data, --listen, 0.0.0.0]
  - hosts: [app1, app2]
    command: [bash, /keys/start, mount, /mnt/cache]
setup:
  - {hosts: [admin], command: [stormglass, serve, init, --masters, "m1:19998,m2:19998,m3:19998", /conf]}
  - {hosts: [admin], command: [python3, /keys/hand-out.py]}

for: 60s
storm: {faults_per_minute: 12}
workloads:
  # A call on the mount retries for two minutes.
  - {hosts: [app1, app2], files: {path: /mnt/cache, durable: close, visible_within: 2s}, within: 5m}
