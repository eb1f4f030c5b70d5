# Written by stormglass 0.1.8 (build d85ec49ac437).
name: s
seed: 1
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
    - python3-pytest
dependencies:
- db
ready_within: 40s
write_back: true
tests:
  command: python3 -m pytest tests
  service: web
  copy:
  - tests
  within: 5s
  only:
  - tests.test_many.test_front_page[0]
  - tests.test_many.test_front_page[1]
  - tests.test_many.test_front_page[2]
  - tests.test_many.test_front_page[3]
  - tests.test_many.test_front_page[4]
  - tests.test_many.test_visit[0]
  - tests.test_many.test_visit[1]
  - tests.test_many.test_visit[2]
  - tests.test_many.test_visit[3]
  - tests.test_many.test_visit[4]
for: 5s
inputs:
  digest: d18f25079b60723566672e88784d5123
machine:
  images:
  - 4c681f07e3b6e1528e9e1a7f22d127c5
  - d499e685d558677f02d1b2c9f6afb8af
  - dc5fee6483e36ab4bf162b26212958eb
  cpu: Stormglass baseline 1 (x86-64-v3)
recorded: {"acted":[2],"failure":"web-stops-working-brokenpipeerror-broken-pipe","steps":"8edca8735ea17b245af05cfd54344d1c","stormglass":"0.1.8 (build d85ec49ac437)","trace":"c9fb21bed6b752f350f9c85d2d715e69"}
steps:
  - wait: 4s152ms
  - terminate: {target: db, for: 368ms}
