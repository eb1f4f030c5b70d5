# Written by stormglass 0.1.6 (build 6adf0d272d57).
name: stored
seed: 0
image:
  paths:
  - /bin/sh
  - /bin/sleep
  - /bin/sync
  - /bin/mv
servers:
- hosts:
  - db
  command:
  - sh
  - -c
  - >-
    while sleep 1; do read -r _ < /state && echo good > /new && mv /new /state &&
    sync /; done
setup:
- hosts:
  - db
  command:
  - sh
  - -c
  - echo good > /state; sync
checks:
- hosts:
  - db
  command:
  - sh
  - -c
  - read -r state < /state
for: 10s
machine:
  images:
  - "0"
  cpu: Stormglass baseline 1 (x86-64-v3)
recorded: {"acted":[1],"failure":"exit-status-1","steps":"5894ebcbd4d9d71c6e38cf7a618cae20","stormglass":"0.1.6 (build 6adf0d272d57)","trace":"0"}
steps:
  - moment: {check_after: 1s423ms396us2ns, crash_state: 0, delay: 1s964ms603us998ns, on: ["db"], says: "disk create */new", then: {power_loss: {target: db, restart_after: 424ms}}, within: 1m}
