//! The copies of blocks that a power loss takes because nobody had acknowledged them.
//!
//! A worker that a fault stops in the middle of a write leaves a copy that is not synced, and the client writes another one. An audit
//! cannot tell the two apart. If a fault has destroyed the second copy, the block was lost to that fault, although the first copy stays
//! visible until a power loss.

use std::collections::BTreeSet;

use stormglass_cache::wire::{BlockId, InodeId};

use crate::base::{HostId, SimTime};
use crate::oracle::fault_ledger::{Effect, Entry, FaultLedger, Layer};
use crate::oracle::history::{Answer, Call, Operation};

/// What a power loss has taken from the disk of one worker.
pub(super) struct Vanished<'a> {
    pub worker: &'a str,
    pub host: HostId,
    pub blocks: BTreeSet<BlockId>,
    pub at: SimTime,
}

impl Vanished<'_> {
    /// Enters each block whose acknowledged copy an earlier fault has destroyed, with that fault as its cause.
    pub fn blame_earlier_faults(&self, ledger: &mut FaultLedger, history: &[Operation]) {
        for block in &self.blocks {
            let Some(earlier) = destruction_of(*block, ledger) else { continue };

            if was_interrupted((self.worker, self.host), block.file(), self.at, ledger, history) {
                let cause = earlier.cause.clone();
                ledger.add(&cause, Effect::BlocksDestroyed([*block].into()), self.at);
            }
        }
    }
}

/// The last fault that has destroyed a copy of this block.
fn destruction_of(block: BlockId, ledger: &FaultLedger) -> Option<&Entry> {
    ledger.entries.iter().rfind(|entry| matches!(&entry.effect, Effect::BlocksDestroyed(all) if all.contains(&block)))
}

/// Whether a fault explains that the only copy of an acknowledged block is an unsynced one on this worker.
/// The client may have given that copy up, and another worker may have lost the acknowledged one since.
pub(super) fn may_be_unacknowledged(
    worker: (&str, HostId),
    block: BlockId,
    now: SimTime,
    ledger: &FaultLedger,
    history: &[Operation],
) -> bool {
    destruction_of(block, ledger).is_some() || was_interrupted(worker, block.file(), now, ledger, history)
}

/// Whether a fault stopped a worker or its disk while a client wrote this file.
fn was_interrupted(
    (worker, host): (&str, HostId),
    file: InodeId,
    now: SimTime,
    ledger: &FaultLedger,
    history: &[Operation],
) -> bool {
    let creates = |op: &&Operation| match (&op.call, op.answer()) {
        (Call::Create { .. }, Some(Answer::Info(made))) => made.id == file,
        _ => false,
    };
    let Some(create) = history.iter().rfind(creates) else { return false };

    let completes = |op: &&Operation| {
        op.invoked >= create.invoked && matches!(op.call, Call::Complete { file: own, .. } if own == file)
    };
    let written = history.iter().find(completes).map_or(now, |complete| complete.invoked);

    ledger.during(create.invoked, written).any(|entry| {
        let stops = matches!(entry.effect.layer(), None | Some(Layer::Process | Layer::Scheduling | Layer::Disk));
        stops && entry.effect.hits(worker, host)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::fault_ledger::Cause;
    use crate::oracle::testing::{History, at, seen};

    /// A file of two blocks is written between 1 s and 2 s, and its first block rots. A power loss then takes both from the worker `w`.
    /// Returns the entries that the power loss adds, if a fault has blocked `member` at this time.
    fn blamed(layer: Layer, member: &str, millis: u64) -> Vec<(String, Effect)> {
        let mut history = History::default();
        history.create("/f").span(1_000, 1_010).acked_with(1, Answer::Info(seen("/f", 7, false)));
        history.complete("/f", 7, 5).span(2_000, 2_010).acked(2);

        let mut ledger = FaultLedger::default();
        let host = HostId(1);
        ledger.add(&Cause::other("a fault"), Effect::Blocked { layer, member: member.into(), host }, at(millis));
        ledger.add(&Cause::fault("bit_rot", "bit_rot"), Effect::BlocksDestroyed([block(0)].into()), at(4_000));

        let vanished = Vanished { worker: "w", host, blocks: [block(0), block(1)].into(), at: at(5_000) };
        vanished.blame_earlier_faults(&mut ledger, &history.ops);

        ledger.entries[2..].iter().map(|entry| (entry.cause.step.clone(), entry.effect.clone())).collect()
    }

    fn block(number: u64) -> BlockId {
        BlockId::new(InodeId(7), number)
    }

    #[test]
    fn the_copy_of_an_interrupted_write_is_excused_only_if_a_fault_has_destroyed_its_block() {
        let rotten = Effect::BlocksDestroyed([block(0)].into());

        assert_eq!(blamed(Layer::Process, "w", 1_500), [("bit_rot".to_owned(), rotten)]);
    }

    #[test]
    fn a_destroyed_copy_excuses_no_other_unsynced_block() {
        let mut ledger = FaultLedger::default();
        ledger.add(&Cause::fault("bit_rot", "bit_rot"), Effect::BlocksDestroyed([block(0)].into()), at(1_000));
        let is_excused = |number| may_be_unacknowledged(("w", HostId(1)), block(number), at(2_000), &ledger, &[]);

        assert!(is_excused(0));
        assert!(!is_excused(1));
    }

    #[test]
    fn a_worker_that_could_finish_its_write_has_no_excuse_for_an_unsynced_copy() {
        assert_eq!(blamed(Layer::Process, "w", 500), []);
        assert_eq!(blamed(Layer::Process, "w", 3_000), []);
        assert_eq!(blamed(Layer::Process, "another", 1_500), []);
        assert_eq!(blamed(Layer::Network, "w", 1_500), []);
    }
}
