# Written by stormglass 0.1.6 (build f1af2d4b07d8).
name: stored
seed: 0
image:
  paths:
  - /bin/sh
  - /bin/sleep
throttle_busy_loops: true
servers:
- hosts:
  - db
  command:
  - sh
  - -c
  - "test ! -e /began; : >/began; sleep 999"
checks:
- hosts:
  - db
  command:
  - sh
  - -c
  - exit 1
for: 4s
machine:
  images:
  - "0"
  cpu: Stormglass baseline 1 (x86-64-v3)
recorded: {"acted":[2],"failure":"exit-status-1","steps":"89624439db3b42e71c1f858fd1b8bd16","stormglass":"0.1.6 (build f1af2d4b07d8)","trace":"0"}
steps:
  - wait: 1s
  - kill: {target: db, restart_after: 1s}
