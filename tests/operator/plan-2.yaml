# Written by stormglass 0.1.7 (build 640983a65bcc).
name: painter
seed: 1
manifests:
- tests/operator/painter-manifests.yaml
nodes: 1
control_plane:
  programs: target/control-plane/bin
  changes:
  - create configmap/order
  - wait configmap/order --for=create
  - test: tests/operator/suite/blue
    namespace: default
images:
  painter:
    packages:
      python3:
      - /usr/bin/python3
      - /usr/lib/python3.*
    copy:
      /painter.py: tests/operator/painter.py
    command:
    - python3
    - -u
    - /painter.py
    - make_both_at_once
  wall:
    stand_in: true
for: 20s
inputs:
  digest: 101ca2eeaf53c8827e88304279d88549
machine:
  images:
  - 036863d37930a444bec5277da32e4d5f
  - 22cb86ac98e18aebb31e1215dc04ebf3
  - 30dc5c895b7a2a18afdecee81c2419b1
  - 4e67eb994934a8167e75dc7385e9b309
  - dc783a03f62badee41cf7731ee9b3082
  cpu: Stormglass baseline 1 (x86-64-v3)
root: /another/checkout
recorded: {"acted":[2],"steps":"ed2c8678a857cb4dd6a71c38008b420a","stormglass":"0.1.7 (build 640983a65bcc)","trace":"2aac2f71c83648170fe164b4272af7da"}
steps:
  - wait: 15s
  - api_lags: {target: "painter-*", by: 5s, for: 3s, only: configmaps}
