# Written by stormglass 0.1.8 (build 25f75bf7a184).
name: s
seed: 0
compose:
  files:
  - compose.yaml
images:
  notes:
    packages:
      python3:
      - /usr/bin/python3
      - /usr/lib/python3.*
  redis:
    packages:
    - redis-server
dependencies:
- db
may_lose:
- db
workloads:
- hosts: web
  http:
    write:
      path: /$(KEY)
      body: $(VALUE)
    read:
      path: /$(KEY)
  within: 10s
for: 4s
inputs:
  digest: c6fc53ad0452363bc74c62688dbabe33
recorded: {"acted":[2],"steps":"caba7489f8ce6a08c5047d80ce2b6cf4","stormglass":"0.1.8 (build 25f75bf7a184)","trace":"9113cece5f47e16d67981abe94c18c08"}
steps:
  - wait: 1s
  - kill: {target: db, restart_after: 200ms}
