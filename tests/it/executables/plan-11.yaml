# Written by stormglass 0.1.8 (build dce2ef779f42).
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
ready_within: 40s
write_back: true
tests:
  command: python3 tests/api.py read_count junit
  service: web
  copy:
  - tests
  within: 10s
  always_right:
  - read_*
for: 5s
inputs:
  digest: 4932fb51058eb1b0c8b25d0c78f4ec54
machine:
  images:
  - 2972e536056fba3b169efce2711b7f79
  - 76a3d6552797e4d0f23b1ff74f364463
  - da720e3242955fffa96a4672ea7e9c5e
  cpu: AMD EPYC (a00f11)
recorded: {"acted":[2],"failure":"read-count-gets-a-wrong-answer","steps":"c5856da86a0606c9289604f3673d2628","stormglass":"0.1.8 (build dce2ef779f42)","trace":"f0afeb68f0b193e22b96103e4108335b"}
steps:
  - wait: 1s500ms
  - terminate: {target: db, for: 1s}
