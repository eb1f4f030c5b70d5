#!/usr/bin/env bash
# nats-disk-error.sh NATS_SERVER [ENOSPC|EIO]: a stream stays unavailable after two of its three disks have failed for a moment.
#
# It runs on real Linux, in a network namespace of its own. strace fails the writes to the files for two seconds each.
# It needs root, strace, iproute2 and Python 3.
set -euo pipefail
if [[ -z ${IN_NAMESPACE:-} ]]; then
    IN_NAMESPACE=1 exec unshare --net "$0" "$@"
fi
server=$(realpath "$1")
error=${2:-ENOSPC}
work=$(mktemp -d)
members=()
trap '{ kill -9 "${members[@]}" && wait; } 2>/dev/null; rm -rf "$work"' EXIT
cd "$work"
ip link set lo up

# Sends a request to the first member, and prints its answer.
request() {
    python3 - "$@" <<'PYTHON'
import socket
import sys

subject, payload = sys.argv[1:]
try:
    with socket.create_connection(("127.0.0.1", 4221), timeout=2) as connection:
        connection.sendall(f"CONNECT {{}}\r\nSUB reply 1\r\nPUB {subject} reply {len(payload)}\r\n{payload}\r\n".encode())
        lines = connection.makefile()
        next(line for line in lines if line.startswith("MSG"))
        print(lines.readline().strip())
except OSError as failure:
    print(f"error: {failure}")
PYTHON
}

# Repeats a request for so many seconds, until its answer is no error.
succeeds_within() {
    local end=$((SECONDS + $1))
    while ((SECONDS < end)); do
        [[ $(request "$2" "$3") == *error* ]] || return 0
        sleep 1
    done
    return 1
}

start() {
    "$server" --config "n$1.conf" >>"n$1.log" 2>&1 &
    members[$1]=$!
}

for number in 1 2 3; do
    cat >"n$number.conf" <<CONFIG
server_name: n$number
listen: 127.0.0.1:422$number
jetstream {store_dir: $work/n$number, sync_interval: always}
cluster {name: example, listen: 127.0.0.1:622$number, routes: ["nats://127.0.0.1:6221", "nats://127.0.0.1:6222", "nats://127.0.0.1:6223"]}
CONFIG
    start $number
done

# shellcheck disable=SC2016 # The dollar sign is a part of the subject.
succeeds_within 30 '$JS.API.STREAM.CREATE.events' '{"name": "events", "subjects": ["events"], "num_replicas": 3}'
succeeds_within 30 events before
echo "before the fault: the stream takes a message"

for number in 2 3; do
    timeout 2 strace -qq -f -o /dev/null -p "${members[number]}" -e trace=pwrite64 -e "inject=pwrite64:error=$error" &
    tracer=$!
    sleep 1
    request events during >/dev/null
    wait $tracer || true
    grep -m1 'Critical write error' "n$number.log"

    # If that member was the leader, the others elect a new one.
    ((number == 3)) || succeeds_within 60 events between
done

if succeeds_within 120 events after; then
    echo "the stream has recovered"
    exit 1
fi
echo "120 s after the fault: the stream takes no message"

for number in 2 3; do
    kill "${members[number]}"
    wait "${members[number]}" || true
    start $number
done
succeeds_within 60 events restarted
echo "after a restart of those two members: the stream takes a message"
