//! The losses that injected faults explain. Nobody audits the disks of real Alluxio, so each is worked out from what the fault destroyed.
//!
//! Clients move to new homes at each snapshot, each backup and each loss of the journals. So a home is kept or lost as a whole, and the oracles still
//! judge the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use stormglass_cache::wire::{BlockId, InodeId, OpId};

use super::connection::SEQUENCE_BITS;
use crate::base::SimTime;
use crate::oracle::FinalTree;
use crate::oracle::coverage::{Loss, LossKind};
use crate::oracle::fault_ledger::{Cause, Effect, FaultLedger};
use crate::oracle::history::{Call, Operation, Outcome, SCANNER};
use crate::oracle::model::{split, within};
use crate::scenario::command::MastersCommand;

const FORMAT: &str = MastersCommand::FORMAT;

/// A moment at which clients left their homes, and the epoch of those homes.
#[derive(Clone, Copy)]
pub struct Move {
    at: SimTime,
    epoch: u32,
}

impl Move {
    pub fn clients(epoch: &AtomicU32, at: SimTime) -> Self {
        Self { at, epoch: epoch.fetch_add(1, Relaxed) }
    }
}

/// A majority of the journals went back to a snapshot or a backup, or was erased.
struct Rollback {
    fault: String,
    when: Move,
    to: Option<Move>,
}

/// A file whose close was acknowledged.
pub struct Written {
    pub path: String,
    pub length: u64,
}

pub struct Losses {
    masters: usize,
    /// Of the homes that clients choose now.
    epoch: Arc<AtomicU32>,
    /// The masters that have lost their journals, and have not heard from a leader since.
    pub blank: BTreeSet<usize>,
    snapshots: BTreeMap<String, Move>,
    rollbacks: Vec<Rollback>,
    /// The files, by Alluxio's container ID, of which a worker had a block when it lost its power or its volume.
    exposed: BTreeMap<u64, (String, SimTime)>,
}

/// The container IDs of the blocks among a worker's files.
pub fn containers_of(files: &[String]) -> impl Iterator<Item = u64> {
    files.iter().filter_map(|path| Some(path.rsplit('/').next()?.parse::<u64>().ok()? >> SEQUENCE_BITS))
}

impl Losses {
    pub fn new(masters: usize, epoch: Arc<AtomicU32>) -> Self {
        let (blank, snapshots, rollbacks, exposed) = Default::default();
        Self { masters, epoch, blank, snapshots, rollbacks, exposed }
    }

    fn move_clients(&self, at: SimTime) -> Move {
        Move::clients(&self.epoch, at)
    }

    /// A master has lost its journal.
    pub fn erase(&mut self, master: usize, fault: &str, now: SimTime) {
        self.blank.insert(master);
        if self.blank.len() * 2 > self.masters {
            self.rollbacks.push(Rollback { fault: fault.into(), when: self.move_clients(now), to: None });
        }
    }

    pub fn format(&mut self, masters: impl Iterator<Item = usize>, now: SimTime) {
        // Journals that nobody has used since the last time lose nothing more.
        if self.last_format().is_none() {
            self.rollbacks.push(Rollback { fault: FORMAT.into(), when: self.move_clients(now), to: None });
        }
        self.blank.extend(masters);
        self.last_format().into_iter().for_each(|format| format.to = None);
    }

    /// The masters start from a backup. They ignore it unless their journals were just formatted; returns whether they were.
    pub fn start_from(&mut self, backup: Move) -> bool {
        self.last_format().map(|format| format.to = Some(backup)).is_some()
    }

    /// The times of the snapshots and backups to which journals went back.
    pub fn restored_times(&self) -> Vec<SimTime> {
        self.rollbacks.iter().filter_map(|own| Some(own.to?.at)).collect()
    }

    /// How often journals were lost or went back. The masters then hand out the IDs of lost files again.
    pub const fn rollbacks(&self) -> usize {
        self.rollbacks.len()
    }

    /// Each begins a new cluster, whose terms count from the first again.
    pub fn formats(&self) -> u64 {
        self.rollbacks.iter().filter(|own| own.fault == FORMAT).count() as u64
    }

    fn last_format(&mut self) -> Option<&mut Rollback> {
        self.rollbacks.last_mut().filter(|last| last.fault == FORMAT && self.blank.len() == self.masters)
    }

    pub fn snapshot(&mut self, name: &str, now: SimTime) {
        self.snapshots.insert(name.into(), self.move_clients(now));
    }

    /// So many journals went back to a snapshot.
    pub fn restore(&mut self, journals: usize, name: &str, fault: &str, now: SimTime) {
        if let Some(to) = self.snapshots.get(name).filter(|_| journals * 2 > self.masters) {
            self.rollbacks.push(Rollback { fault: fault.into(), when: self.move_clients(now), to: Some(*to) });
        }
    }

    /// A worker may have lost the blocks among these files. Alluxio never syncs a block.
    pub fn expose(&mut self, files: &[String], fault: &str, now: SimTime) {
        self.exposed.extend(containers_of(files).map(|container| (container, (fault.to_owned(), now))));
    }

    /// The written files that were exposed. A new journal uses the same `containers` again, for files that an earlier fault cannot have hit.
    pub fn ledger(&self, containers: &BTreeMap<InodeId, u64>, history: &[Operation]) -> FaultLedger {
        let mut ledger = FaultLedger::default();
        for op in history {
            if let Call::Complete { file, .. } = op.call
                && let Some((fault, at)) = containers.get(&file).and_then(|own| self.exposed.get(own))
                && op.invoked <= *at
            {
                ledger.add(&Cause::other(fault.clone()), Effect::BlocksDestroyed([BlockId::new(file, 0)].into()), *at);
            }
        }
        ledger
    }

    /// Whether the last metadata must have the homes of this epoch. A restore undoes the rollbacks since its snapshot or backup.
    fn survives(&self, epoch: u32) -> bool {
        let mut last = u32::MAX;
        for Rollback { when, to, .. } in self.rollbacks.iter().rev().filter(|own| epoch <= own.when.epoch) {
            match to {
                _ if when.epoch > last => {}
                Some(to) if epoch <= to.epoch => last = to.epoch,
                _ => return false,
            }
        }
        true
    }

    /// Takes what went with the journals out of the record. `homes` are each with its epoch.
    ///
    /// Each loss comes with the acknowledged files that the cache lacks at the end.
    pub fn metadata(
        &self,
        homes: &[(String, u32)],
        history: &mut Vec<Operation>,
        mut tree: Option<&mut FinalTree>,
    ) -> Vec<(Loss, Vec<Written>)> {
        let (mut losses, mut gone) = (Vec::new(), BTreeSet::new());
        for Rollback { fault, when, to } in &self.rollbacks {
            let mut lost = Vec::new();
            for (home, epoch) in homes.iter().filter(|(_, epoch)| *epoch <= when.epoch) {
                match to.filter(|to| *epoch <= to.epoch) {
                    Some(to) => doubt(home, history, |op| op.invoked < when.at && op.returned() >= Some(to.at)),
                    None if !self.survives(*epoch) && gone.insert(home) => {
                        lost.extend(abandon(home, when.at, history, tree.as_deref_mut()));
                    }
                    None => {}
                }
            }
            let what = match to {
                Some(_) if fault == FORMAT => "the changes after the backup",
                Some(_) => "the changes after the snapshot",
                None => "the journals",
            };
            let loss = Loss { kind: LossKind::Metadata, what: what.into(), fault: fault.clone(), at: when.at };
            losses.push((loss, lost));
        }
        losses
    }
}

fn unknown(returned: SimTime) -> Outcome {
    Outcome::Unknown { returned, error: "the journals were lost meanwhile".into(), documented: true }
}

/// Nobody knows what became of these calls in a home.
fn doubt(home: &str, history: &mut [Operation], picks: impl Fn(&Operation) -> bool) {
    for op in history.iter_mut().filter(|op| within(op.call.path(), home) && picks(op)) {
        op.outcome = unknown(op.returned().unwrap_or(op.invoked));
    }
}

/// Takes a home out of the record from the moment at which its journals were lost. Returns the acknowledged files that it lacks at the end.
fn abandon(home: &str, at: SimTime, history: &mut Vec<Operation>, tree: Option<&mut FinalTree>) -> Vec<Written> {
    doubt(home, history, |op| op.returned() >= Some(at));
    let mut kept = BTreeMap::new();
    for op in history.iter().filter(|op| within(op.call.path(), home)) {
        let name = split(op.call.path()).1;
        match op.call {
            Call::Complete { length, .. } if op.acked_change() => {
                kept.insert(name.to_owned(), Written { path: op.call.path().into(), length })
            }
            Call::Delete { .. } => kept.remove(name),
            _ => None,
        };
    }
    let op = OpId { client: SCANNER.into(), seq: history.len() as u64 };
    let call = Call::Delete { path: home.into(), recursive: true };
    history.push(Operation { client: SCANNER, op, call, invoked: at, attempts: 1, outcome: unknown(at) });
    let Some(tree) = tree else { return Vec::new() };
    tree.unreadable.retain(|file| !within(&file.path, home));
    let found = tree.entries.extract_if(.., |(path, _)| within(path, home));
    found.filter(|(_, seen)| seen.completed).for_each(|(_, seen)| _ = kept.remove(&seen.name));
    kept.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::evidence::Evidence;
    use crate::oracle::testing::{History, at, file, seen};
    use crate::oracle::{RunRecord, Unreadable, Violation};
    use crate::outcome::Outcome as Judged;
    use crate::runner::record::{judge, tests::scenario};

    /// Three masters. `/old/f` is written at 1 s, and `/new/g` at 3 s in the next epoch. The scan does not find the files in `lacks`, and
    /// cannot read `unreadable`. Returns how many losses of metadata are reported, and whether a lost write is a violation.
    fn judged(faults: fn(&mut Losses), lacks: &[&str], unreadable: Option<(&str, u64)>) -> (usize, bool) {
        let (mut losses, mut history) = (Losses::new(3, Arc::default()), History::default());
        faults(&mut losses);
        let mut tree = FinalTree { at: at(9000), ..FinalTree::default() };
        for (home, path, id, ms) in [("/old", "/old/f", 7, 1000), ("/new", "/new/g", 8, 3000)] {
            history.mkdir(home).span(ms, ms + 1).acked(ms);
            history.create(path).span(ms + 2, ms + 3).acked(ms + 1);
            history.complete(path, id, 10).span(ms + 4, ms + 5).acked(ms + 2);
            tree.entries.push((home.into(), seen(home, id + 10, true)));
            tree.entries.extend((!lacks.contains(&path)).then(|| (path.into(), file(path, id, 10))));
        }
        tree.unreadable.extend(unreadable.map(|(path, id)| Unreadable {
            path: path.into(),
            file: InodeId(id),
            error: "lost".into(),
        }));
        let reported = losses.metadata(&[("/old".into(), 0), ("/new".into(), 1)], &mut history.ops, Some(&mut tree));
        let ledger = losses.ledger(&[(InodeId(7), 1), (InodeId(8), 2)].into(), &history.ops);
        let evidence = Evidence { ledger, ..Evidence::default() };
        let record =
            RunRecord { history: history.ops, final_tree: Some(tree), ended: at(9000), ..RunRecord::default() };
        let mut outcome = Judged::new(&scenario("{}", "[{wait: 1s}]"), crate::base::Seed(0));
        judge(&record, &evidence, &mut outcome);
        (reported.len(), outcome.violations.iter().any(|found| Violation::name(found).starts_with("LostAcked")))
    }

    #[test]
    fn a_fault_excuses_only_what_it_destroyed() {
        fn restore(losses: &mut Losses, journals: usize) {
            losses.snapshot("s", at(2000));
            losses.restore(journals, "s", "restore", at(4000));
        }
        let all_restored: fn(&mut Losses) = |own| restore(own, 3);
        let one_restored: fn(&mut Losses) = |own| restore(own, 1);
        let from_a_backup: fn(&mut Losses) = |own| {
            let backup = own.move_clients(at(2000));
            (0..2).for_each(|_| own.format(0..3, at(4000)));
            own.start_from(backup);
        };
        let restored_at_last: fn(&mut Losses) = |own| {
            let backup = own.move_clients(at(2000));
            own.format(0..3, at(4000));
            own.blank.clear();
            own.format(0..3, at(5000));
            own.start_from(backup);
        };
        let older_then_newer: fn(&mut Losses) = |own| {
            [("a", 2000), ("b", 4000)].into_iter().for_each(|(name, ms)| own.snapshot(name, at(ms)));
            [("a", 5000), ("b", 6000)].into_iter().for_each(|(name, ms)| own.restore(3, name, "restore", at(ms)));
        };
        let exposed_earlier: fn(&mut Losses) =
            |own| own.expose(&[format!("/blocks/{}", 2 << SEQUENCE_BITS)], "power loss", at(2000));
        let backup_ignored: fn(&mut Losses) = |own| assert!(!own.start_from(own.move_clients(at(2000))));
        let one_erased: fn(&mut Losses) = |own| own.erase(0, "delete", at(2000));
        let two_erased: fn(&mut Losses) = |own| (0..2).for_each(|master| own.erase(master, "delete", at(2000)));
        let exposed: fn(&mut Losses) =
            |own| own.expose(&[format!("/blocks/{}", 1 << SEQUENCE_BITS)], "power loss", at(2000));
        for (faults, lacks, unreadable, want) in [
            (all_restored, &["/new/g"][..], None, (1, false)),
            (all_restored, &["/old/f", "/new/g"], None, (1, true)),
            (one_restored, &["/new/g"], None, (0, true)),
            (from_a_backup, &["/new/g"], None, (1, false)),
            (from_a_backup, &["/old/f", "/new/g"], None, (1, true)),
            (restored_at_last, &["/new/g"], None, (2, false)),
            (restored_at_last, &["/old/f", "/new/g"], None, (2, true)),
            (older_then_newer, &[], None, (2, false)),
            (older_then_newer, &["/new/g"], None, (2, true)),
            (exposed_earlier, &[], Some(("/new/g", 8)), (0, true)),
            (backup_ignored, &["/new/g"], None, (0, true)),
            (two_erased, &["/old/f"], None, (1, false)),
            (two_erased, &["/old/f", "/new/g"], None, (1, true)),
            (one_erased, &["/old/f"], None, (0, true)),
            (exposed, &[], Some(("/old/f", 7)), (0, false)),
            (exposed, &[], Some(("/new/g", 8)), (0, true)),
            (exposed, &["/old/f"], None, (0, true)),
        ] {
            assert_eq!(judged(faults, lacks, unreadable), want, "{lacks:?} {unreadable:?}");
        }
    }
}
