#!/usr/bin/env bash
# mysql-stale-redo.sh MYSQLD CLIENT: after two power losses, InnoDB takes redo blocks of an earlier start for new ones.
#
# It runs on real Linux, and makes the state of each power loss from two copies of the data directory:
#   1. The write of one commit reaches the disk without its first page. Recovery stops at that page, and leaves the rest.
#   2. The write of a later commit reaches the disk up to a page boundary. Recovery goes on into what the first has left.
# Neither commit would have been acknowledged. The control has only the second power loss.
set -euo pipefail
mysqld=$(realpath "$1")
client=$2
work=$(mktemp -d)
server=""
trap '[[ -z $server ]] || kill -9 "$server" 2>/dev/null; rm -rf "$work"' EXIT
cd "$work"

options=(--no-defaults --user="$(id -un)" --datadir="$work/data" --socket="$work/socket" --skip-networking --mysqlx=OFF
    --skip-log-bin --performance-schema=OFF --innodb-redo-log-capacity=256M --innodb-log-writer-threads=OFF)

sql() { "$client" --no-defaults --socket=socket --user=root --batch --execute "$1"; }

# Fails if the server exits before it answers.
start() {
    "$mysqld" "${options[@]}" >log 2>&1 &
    server=$!
    until sql 'DO 1' 2>/dev/null; do
        kill -0 "$server" 2>/dev/null || return 1
        sleep 0.2
    done
}

# Copies the directory of the idle server to `before`, and leaves in `data` what one large commit has made of it.
commit_and_kill() {
    sleep 8
    rm -rf before
    cp -a data before
    sql "INSERT INTO shop.items (name) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 900)
         SELECT REPEAT('$1', $2) FROM n"
    kill -9 "$server"
    wait "$server" 2>/dev/null || true
}

# Goes back to `before`, and adds so many of the pages that the commit has written to the log, from the given one on.
lose_power() {
    local skipped=$1 count=$2 file byte
    for file in data/\#innodb_redo/\#ib_redo*[0-9]; do
        # The first page has the checkpoints.
        byte=$(cmp -l -i 4096 "$file" "before/${file#data/}" | awk 'NR == 1 { print $1 + 4095 }' || true)
        [[ -n $byte ]] || continue

        local first=$((byte / 4096 + skipped))
        dd if="$file" of="before/${file#data/}" bs=4096 skip=$first seek=$first count="$count" conv=notrunc status=none
    done
    rm -rf data
    mv before data
}

"$mysqld" "${options[@]}" --initialize-insecure >log 2>&1
start
sql 'CREATE DATABASE shop; CREATE TABLE shop.items (id SERIAL, name VARCHAR(500))'
commit_and_kill a 400
mv data written
mv before idle

for case in control stale; do
    rm -rf data before
    cp -a written data
    cp -a idle before
    if [[ $case == stale ]]; then lose_power 1 1000; else lose_power 0 0; fi

    start
    commit_and_kill b 170
    lose_power 0 4

    if start; then
        echo "$case: MySQL has recovered"
        kill -9 "$server"
        wait "$server" 2>/dev/null || true
    else
        echo "$case: MySQL does not start"
        grep -m 3 -F '[ERROR]' log
    fi
done
