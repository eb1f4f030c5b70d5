name: log
about: A server appends numbers to a file, and acknowledges each. Without `SYNC`, a power loss takes acknowledged ones.
image:
  paths: [/bin/sh, /bin/sleep, /bin/sync]
files:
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
  /check.sh: |
    : > /stop; sleep 5
    echo '{"type": "invoke", "f": "list", "key": "log"}' >> $STORMGLASS_HISTORY
    while read -r line; do case $line in \"[0-9]*[0-9]\"\;) all=$all${all:+,}${line%;};; esac; done < /log
    echo '{"type": "ok", "value": ['$all']}' >> $STORMGLASS_HISTORY
env: {SYNC: sync, PASSWORD: hunter2}
servers:
  - {hosts: [db], command: [sh, /server.sh]}
for: 30s
storm: {only: [power_loss, freeze]}
checks:
  - {hosts: [db], command: [sh, /check.sh]}
