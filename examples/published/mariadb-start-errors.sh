#!/usr/bin/env bash
# mariadb-start-errors.sh: after disk errors during its start, MariaDB fails an assertion, or hangs and never exits.
#
# It runs Debian's MariaDB on real Linux, without a network. It needs root and strace.
set -euo pipefail
if [[ -z ${IN_NAMESPACE:-} ]]; then
    IN_NAMESPACE=1 exec unshare --mount "$0" "$@"
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir tmp

options=(--no-defaults --user="$(id -un)" --datadir="$work/data" --socket="$work/socket" --skip-networking --innodb-log-file-size=8M)
mariadb-install-db "${options[@]}" >/dev/null

# InnoDB handles a failure of its first two temporary files, and asserts that it gets the others. This tmpfs holds three.
mount -t tmpfs -o nr_inodes=4 tmpfs tmp
timeout -s KILL 30 mariadbd "${options[@]}" --tmpdir="$work/tmp" >assertion.log 2>&1 || true
umount tmp
grep 'Assertion failure' assertion.log

# InnoDB gets no temporary file at all, so the server aborts. Aria then cannot write its last checkpoint.
code=0
timeout -s KILL 30 strace -qq -f -o /dev/null -P "$work/data/aria_log.00000001" -P "$work/data/aria_log_control" \
    -e trace=pwrite64 -e inject=pwrite64:error=EIO \
    mariadbd "${options[@]}" --tmpdir="$work/missing" >hang.log 2>&1 || code=$?
tail -n 4 hang.log
((code == 137))
echo "the server had neither started nor exited after 30 s"
