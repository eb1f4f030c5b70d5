# The failures of Curvine 007c31989, for `--known`. docs/results/findings.md describes the bugs.

# A worker's empty `version` file.
- exit-status-1-error-ioerror-inner-parse-error-at-line-column
# A snapshot that is registered before it is synced.
- exit-status-1-error-raft-error-local-snapshot-is-incomplete-under-it-cannot-be-reused
# A restore that is cut short.
- exit-status-1-error-common-error-found-inconsistent-or-invalid-master-data-directories-meta-and
- exit-status-1-error-common-error-corruption-sst-file-size-mismatch-between-expected-and-file
- exit-status-1-error-common-error-corruption-corruption-io-error-no-such-file-or-directory
# A snapshot that is deleted while it is installed.
- exit-status-1-error-raft-node-stop-no-such-file-or-directory-os-error

# Those bugs in both workers, or in two masters.
- exit-status-1-error-ioerror-inner-parse-error-at-line-column-with-2-down-is-stuck
- or-raft-error-local-snapshot-is-incomplete-under-it-cannot-be-reused-with-2-down-is-stuck
- on-error-corruption-sst-file-size-mismatch-between-expected-and-file-with-2-down-is-stuck

# By design: a master aborts if it cannot commit a change.
- at-sendertask-spawn
# By design: a worker exits if it finds no leader at its start.
- exit-status-1-error-io-error-failed-to-determine-after-attempts-some-notleadermaster-a-leader
# Only in a debug build: the mount answers a request twice after SIGTERM.
- exit-status-1-panic-at-fuse-response-rs-390

# `fsync` makes nothing durable: the leader answers before its journal has the change, and a worker syncs no block.
# With these entries a hunt finds only crashes and hangs.
- files-are-empty-after-their-fsync
- files-are-missing-after-their-fsync
- files-are-resurrected-after-their-fsync
- files-are-stale-after-their-fsync
- files-are-torn-after-their-fsync
- files-are-unreadable-after-their-fsync
# The same, in a file whose removal was lost too.
- reads-returned-bytes-that-nobody-wrote
