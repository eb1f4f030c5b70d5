name: log
about: >-
  A server appends numbers to a file, and acknowledges each. Without `SYNC`, a
  power loss takes acknowledged ones.
seed: 1
image:
  paths:
  - /bin/sh
  - /bin/sleep
  - /bin/sync
files:
  /check.sh: |
    : > /stop; sleep 5
    echo '{"type": "invoke", "f": "list", "key": "log"}' >> $STORMGLASS_HISTORY
    while read -r line; do case $line in \"[0-9]*[0-9]\"\;) all=$all${all:+,}${line%;};; esac; done < /log
    echo '{"type": "ok", "value": ['$all']}' >> $STORMGLASS_HISTORY
  /server.sh: |
    echo >> /log; sync
    until [ -e /stop ]; do
      read -r now rest < /proc/uptime; value=\"$now-$$-$((count += 1))\"
      echo '{"type": "invoke", "f": "add", "key": "log", "value": '$value'}' >> $STORMGLASS_HISTORY
      printf '\n%s;\n' $value >> /log; $SYNC
      echo '{"type": "ok"}' >> $STORMGLASS_HISTORY
      sleep 0.5
    done
    sleep 9999
env:
  SYNC: ""
servers:
- hosts:
  - db
  command:
  - sh
  - /server.sh
checks:
- hosts:
  - db
  command:
  - sh
  - /check.sh
for: 30s
machine:
  images:
  - 00000000000000000000000000000000
  cpu: another model
steps:
  - wait: 1s350ms
  - power_loss_at_disk_call: {target: db, calls: 1, for: 13s184ms}
  - wait: 1s864ms
  - power_loss_at_disk_call: {target: db, calls: 4, for: 386ms}
  - wait: 3s258ms
  - freeze: {target: db, for: 77ms}
  - wait: 288ms
  - power_loss_at_disk_call: {target: db, calls: 4, for: 1s962ms}
  - wait: 2s819ms
  - freeze: {target: db, for: 310ms}
  - wait: 1s589ms
  - power_loss: {target: db, restart_after: 221ms}
  - wait: 715ms
