//! Linearizable reads: one confirmation of leadership serves all reads that arrived before it began.
//!
//! A read that arrives while a confirmation is under way waits for the next one.

use std::sync::Mutex;

use stormglass_planted::Bug;
use stormglass_planted::sometimes;

use super::group::Group;
use crate::base::lock;
use crate::rt::chan::{Notify, oneshot};
use crate::wire::{FsError, FsResult};

/// Reads that wait for a confirmation.
#[derive(Default)]
pub(super) struct Reads {
    waiting: Mutex<Vec<oneshot::Sender<FsResult<()>>>>,
    arrived: Notify,
}

impl Reads {
    /// Ready once a confirmation that began after this call has ended: what is applied now includes everything that was
    /// acknowledged before the call.
    pub(super) async fn confirm(&self) -> FsResult<()> {
        if Bug::ReadsUnconfirmed.is_planted() {
            return Ok(());
        }
        let (tx, rx) = oneshot::channel();
        lock(&self.waiting).push(tx);
        self.arrived.notify_one();
        rx.await.unwrap_or(Err(FsError::NotLeader { hint: None }))
    }

    /// Confirms, round after round, as long as reads arrive.
    pub(super) async fn rounds(&self, group: &dyn Group) {
        loop {
            let batch = std::mem::take(&mut *lock(&self.waiting));
            if batch.is_empty() {
                self.arrived.notified().await;
                continue;
            }
            let outcome = group.confirm().await;
            sometimes!(outcome.is_err(), ReadUnconfirmed);
            for read in batch {
                let _gone = read.send(outcome.clone());
            }
        }
    }
}
