# Written by stormglass 0.1.8 (build 84f73937351e).
name: log
about: >-
  A server appends numbers to a file, and acknowledges each. Without `SYNC`, a
  power loss takes acknowledged ones.
seed: 5
must_survive_disk_loss: db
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
  SYNC: sync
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
for: 4s
machine:
  images:
  - "0"
  cpu: Stormglass baseline 1 (x86-64-v3)
recorded: {"acted":[2,4,5],"failure":"acknowledged-writes-were-lost","steps":"18a03aafc64a35becc071181f4e2a2ef","stormglass":"0.1.8 (build 84f73937351e)","trace":"0"}
steps:
  - wait: 239ms
  - freeze: {target: db, for: 729ms}
  - wait: 1s725ms
  - kill: {target: db, restart_after: 979ms}
  - restore_volumes: {target: db, name: empty}
