# Written by stormglass 0.1.8 (build ba3918028538).
name: s
seed: 0
compose:
  files:
  - compose.yaml
images:
  redis:
    paths:
    - /bin/sh
    - /usr/bin/od
    packages:
    - redis-server
  shop:
    paths:
    - /bin/sh
    packages:
      python3:
      - /usr/bin/python3
      - /usr/lib/python3.*
dependencies:
- db
- replica
- sentinel
write_back: true
tests:
  command: python3 tests/api.py visit
  service: web
  copy:
  - tests
  within: 10s
  timed: true
roles:
  primary:
    "on":
    - db
    - replica
    - sentinel
    stays_down: true
for: 1m10s
inputs:
  digest: a29c5f1bce76e5040026b352a5cab42d
machine:
  images:
  - 2972e536056fba3b169efce2711b7f79
  - da720e3242955fffa96a4672ea7e9c5e
  - de78e713b3e8e8ec59e23ffe7a000e27
  cpu: Stormglass baseline 1 (x86-64-v3)
recorded: {"acted":[1,3,5],"failure":"web-stops-working-socket-gaierror-name-or-service-not-known","steps":"0158364e6ac5472b13a5c9db397733ea","stormglass":"0.1.8 (build ba3918028538)","trace":"58bb830b69af169e1bc79226fe932b78"}
steps:
  - service_fails: {target: db, answers: truncated, for: 3s, odds: 1/2}
  - wait: 5s
  - restore_volumes: {target: replica, name: empty}
  - wait: 25s
  - kill: {target: primary, restart_after: 30s}
