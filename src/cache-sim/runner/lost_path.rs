//! The path of a lost write: which master acknowledged it, which members held it, and what power losses have undone there.

use std::collections::BTreeSet;

use stormglass_cache::wire::InodeId;
use stormglass_cache::worker::store::block_named;

use super::{Runner, Simulated};
use crate::base::{HostId, SimTime};
use crate::oracle::history::{Call, Operation, Outcome as Answered};
use crate::oracle::observation::{LogId, MasterObservation, Role};
use crate::oracle::{RunRecord, Violation};
use crate::outcome::{LOST_PATH, Outcome, Table};
use crate::world::disk::Undone;

/// A path names so many blocks, and so many power losses.
const NAMED: usize = 3;

/// The acknowledgement of a change.
#[derive(Clone, Copy)]
struct Acknowledged {
    at: SimTime,
    entry: LogId,
}

fn acknowledgement(write: &Operation, Acknowledged { at, entry }: Acknowledged, record: &RunRecord) -> String {
    let leader = record.masters.iter().find(|seen| seen.role == Role::Leader && seen.term == entry.term);
    let who = leader.map_or_else(|| "the leader".into(), |leader| format!("`{}`", leader.name));

    format!("{who} acknowledged `{}` at {at:.3}, as entry {} of term {}", write.call, entry.index, entry.term)
}

/// Ends a sentence about an entry that a master had, and has lacked later.
fn describe_loss(had: SimTime, lacked: SimTime, record: &RunRecord) -> String {
    let fault = record.faults.iter().rfind(|fault| fault.effects > 0 && (had..=lacked).contains(&fault.at));
    let after = fault.map(|fault| format!(", after `{}` at {:.3}", fault.fault, fault.at)).unwrap_or_default();
    format!(", and was seen without it at {lacked:.3}{after}")
}

/// What the observations of each master say about the entry. Returns the hosts of the masters that had it, too.
fn journals(entry: LogId, record: &RunRecord) -> (Vec<String>, BTreeSet<HostId>) {
    let has_entry = |seen: &&MasterObservation| seen.log.iter().any(|digest| digest.id == entry);
    let lacks_entry = |seen: &&MasterObservation| {
        let is_replaced = seen.log.iter().any(|digest| digest.id.index == entry.index && digest.id != entry);
        is_replaced || seen.role != Role::Down && seen.last_log.is_some_and(|last| last < entry.index)
    };

    let mut sentences = Vec::new();
    let mut hosts = BTreeSet::new();
    for name in BTreeSet::from_iter(record.masters.iter().map(|seen| &seen.name)) {
        let mut own = record.masters.iter().filter(|seen| seen.name == *name);
        let Some(first) = own.find(has_entry) else {
            sentences.push(format!("`{name}` was never seen with that entry"));
            continue;
        };

        let lacking = own.find(lacks_entry);
        let end = lacking.map(|seen| describe_loss(first.at, seen.at, record)).unwrap_or_default();
        sentences.push(format!("`{name}` was first seen with that entry at {:.3}{end}", first.at));
        hosts.insert(first.host);
    }
    (sentences, hosts)
}

fn blocks(file: InodeId, record: &RunRecord) -> Vec<String> {
    let gone = Vec::from_iter(record.gone.iter().filter(|gone| gone.block.file() == file));

    let mut sentences = Vec::new();
    for gone in &gone[gone.len().saturating_sub(NAMED)..] {
        sentences.push(format!(
            "`{}` had the block {:016x}, and was seen without it at {:.3}",
            gone.worker, gone.block.0, gone.at
        ));
    }
    sentences
}

impl Runner<'_, Simulated<'_>> {
    /// The first power losses after `from` that have changed a file which `is_meant`.
    fn undone_since(&self, from: SimTime, is_meant: impl Fn(&Undone) -> bool) -> Vec<String> {
        let lab = &self.system.lab;
        let sentence = |files: &Vec<Undone>| {
            let meant = Vec::from_iter(files.iter().filter(|file| file.at >= from && is_meant(file)));
            Undone::sentence(&lab.world.host_name(files[0].host), &meant)
        };
        lab.disks.undone().iter().filter_map(sentence).take(NAMED).collect()
    }

    /// For the first violation that is a loss.
    pub(super) fn lost_path_table(&self, outcome: &Outcome, record: &RunRecord) -> Option<Table> {
        // After a stale read, a write may only seem to be lost.
        let violations = outcome.violations.iter();
        let mut violations = violations.take_while(|violation| !matches!(violation, Violation::StaleRead { .. }));

        let (write, has_lost_bytes) = violations.find_map(|violation| match violation {
            Violation::LostAckedWrite { write, .. } | Violation::ResurrectedEntry { removed_by: write, .. } => {
                Some((write, false))
            }
            Violation::LostAckedBytes { write, .. } | Violation::CompleteWithoutBytes { write, .. } => {
                Some((write, true))
            }
            _ => None,
        })?;
        let Answered::Acked { returned, index, term, .. } = write.outcome else { return None };

        let entry = LogId { term, index };
        let mut sentences = vec![acknowledgement(write, Acknowledged { at: returned, entry }, record)];

        if has_lost_bytes && let Call::Complete { file, .. } = write.call {
            let is_block = |undone: &Undone| {
                let name = undone.path.rsplit('/').next().unwrap_or_default();
                block_named(name).is_some_and(|block| block.file() == file)
            };
            sentences.extend(self.undone_since(SimTime::ZERO, is_block));
            sentences.extend(blocks(file, record));
        } else {
            let (of_journals, hosts) = journals(entry, record);
            sentences.extend(of_journals);
            sentences.extend(self.undone_since(write.invoked, |undone| hosts.contains(&undone.host)));
        }

        let rows = sentences.into_iter().map(|sentence| vec![sentence]).collect();
        Some(Table { title: LOST_PATH.into(), columns: vec!["WHAT".into()], rows })
    }
}
