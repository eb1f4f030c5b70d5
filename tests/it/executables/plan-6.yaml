# Written by stormglass 0.1.6 (build 878102e4e53a).
name: stored
seed: 0
image:
  paths:
  - /bin/sh
  - /bin/sleep
  - /bin/sync
  - /bin/chmod
strict_files: true
servers:
- hosts:
  - db
  command:
  - sh
  - -c
  - >-
    while echo >>log; do sleep 2; chmod 400 log; sync log; sleep 1; chmod 600 log;
    done; exit 1
  directory: /data
  user: nobody
checks:
- hosts:
  - client
  command:
  - sleep
  - "0"
for: 8s
machine:
  images:
  - "0"
  cpu: Stormglass baseline 1 (x86-64-v3)
recorded: {"acted":[1,3],"failure":"exit-status-1-sh-cannot-create-log-permission-denied","steps":"13cbd60678f2119752a6fe72cc024615","stormglass":"0.1.6 (build 878102e4e53a)","trace":"0"}
steps:
  - out_of_memory: {target: db}
  - wait: 1s500ms
  - kill_at_disk_call: {target: db, calls: 1, for: 1s, only: sync}
