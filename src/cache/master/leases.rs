//! Removes the staged files of mounts that have died, so that their blocks are freed.
//!
//! A mount renews the lease of each file that it has staged. A mount that was only cut off stages its file again.
//! Leases are not journaled, so each term begins with fresh ones.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::service::Service;
use super::term::Term;
use crate::base::lock;
use crate::rt::chan::Notify;
use crate::rt::chance;
use crate::rt::time::sleep;
use crate::wire::master::{Change, LEASE, LEASE_RENEWAL, is_staged};
use crate::wire::{InodeId, OpId};

/// What a leader logs before it removes a staged file. The path follows.
pub const LEASE_EXPIRED: &str = "removing a staged file whose mount has not renewed its lease:";

/// A lease is counted in rounds, and not in time, because a leader that was frozen has heard no renewal.
const ROUNDS_PER_LEASE: u64 = LEASE.as_secs() / LEASE_RENEWAL.as_secs();

#[derive(Default)]
pub(super) struct Leases {
    /// The rounds since the last renewal of each staged file.
    silent_rounds: Mutex<BTreeMap<InodeId, u64>>,
    expected: Notify,
}

impl Leases {
    /// A file is about to be staged.
    pub fn expect_one(&self) {
        self.expected.notify_one();
    }

    /// Does nothing unless the file has a lease.
    pub fn renew(&self, file: InodeId) {
        if let Some(rounds) = lock(&self.silent_rounds).get_mut(&file) {
            *rounds = 0;
        }
    }

    /// Ages all leases by one round, and adds those of `new` files. Returns the paths of the files whose lease has expired.
    fn next_round(&self, new: Vec<InodeId>, staged_path: impl Fn(InodeId) -> Option<String>) -> Vec<String> {
        let mut silent_rounds = lock(&self.silent_rounds);
        let mut expired = Vec::new();

        silent_rounds.retain(|file, rounds| {
            let Some(path) = staged_path(*file) else { return false };
            *rounds += 1;
            if *rounds > ROUNDS_PER_LEASE {
                expired.push(path);
            }
            true
        });
        silent_rounds.extend(new.into_iter().map(|file| (file, 0)));
        expired
    }

    fn is_empty(&self) -> bool {
        lock(&self.silent_rounds).is_empty()
    }
}

/// Watches the leases for as long as the term lasts. It sets no timer while no mount stages a file.
pub(super) async fn run(service: &Service, term: &Term) {
    let mut first_unseen = InodeId(0);
    let mut next_op: Option<OpId> = None;
    // The entry that stages a file can be applied some time after its request.
    let mut rounds_to_watch = 0;

    while !term.is_refused() {
        let expired = service.replica.read(|state, _| {
            let (new, next) = state.leased_from(first_unseen);
            first_unseen = next;
            term.leases.next_round(new, |file| state.locate(file).filter(|path| is_staged(path)))
        });

        for path in expired.into_iter().filter(|_| !term.in_doubt()) {
            let op = next_op.unwrap_or_else(|| OpId { client: chance::stream("leases").bits(), seq: 1 });
            next_op = Some(OpId { seq: op.seq + 1, ..op });

            tracing::info!("{LEASE_EXPIRED} {path}");
            let _repeated_next_round = service.change(term, op, Change::Delete { path, recursive: false }).await;
        }

        if rounds_to_watch == 0 && term.leases.is_empty() {
            term.leases.expected.notified().await;
            rounds_to_watch = ROUNDS_PER_LEASE;
        }
        rounds_to_watch = rounds_to_watch.saturating_sub(1);
        sleep(LEASE_RENEWAL).await;
    }
}
