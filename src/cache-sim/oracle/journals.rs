//! S6, from the disks: the last committed entry is in a majority of the voters' journals, and masters bootstrap again only after the
//! ledger has destroyed every journal that had entries.

use std::collections::BTreeMap;

use super::coverage::LossKind;
use super::evidence::{Audit, Run};
use super::fault_ledger::{Effect, Entry};
use super::history::Operation;
use super::restored::RestoredFiles;
use super::tally::Tally;
use super::violation::Violation;
use crate::base::SimTime;

pub(super) fn tally(run: Run<'_>) -> Tally {
    let mut tally = Tally::default();
    // When each master was last seen to hold everything durably: what was destroyed before that excuses nothing.
    let mut whole: BTreeMap<&str, SimTime> = BTreeMap::new();
    for audits in run.evidence.audits.chunk_by(|a, b| a.incarnation == b.incarnation) {
        let mut lost = None;
        for audit in audits {
            let durable = audit.holders.iter().filter(|master| !audit.unsynced.contains(master));
            whole.extend(durable.map(|master| (master.as_str(), audit.at)));
            let masters = &run.evidence.masters;
            let destroyed = |master: &String| {
                let since = whole.get(master.as_str()).copied().unwrap_or_default();
                run.ledger().find(&Effect::JournalDestroyed(master.clone()), since, audit.at)
            };
            let counts = |master: &&String| audit.holders.contains(master) || destroyed(master).is_some();
            let majority = |set: &Vec<String>| set.iter().filter(counts).count() * 2 > set.len();
            let safe = if audit.superseded {
                let held = || audits.iter().filter(|before| !before.holders.is_empty());
                let never_wrote =
                    |master| held().next().is_some() && held().all(|before| before.blank.contains(master));
                majority(masters) && masters.iter().all(|master| counts(&master) || never_wrote(master))
            } else {
                audit.configurations.iter().any(|sets| sets.iter().all(majority))
            };
            let others = masters.iter().filter(|master| !audit.holders.contains(master));
            let destroyed: Vec<&Entry> = others.filter_map(destroyed).collect();
            if !safe {
                tally.check(Some(missing(audit, masters.len(), destroyed.len())));
            } else if audit.holders.is_empty() {
                lost = lost.or(destroyed.into_iter().max_by_key(|entry| (entry.cause.discards, entry.from)));
            } else {
                lost = None;
                tally.check(audit.inconsistent.clone().map(|detail| Violation::RestoredOutsideLog {
                    home: "its journal".into(),
                    member: audit.holders.join(", "),
                    index: audit.committed.index,
                    detail,
                    at: audit.at,
                }));
            }
        }
        if let Some(by) = lost {
            tally.destroyed(LossKind::Metadata, describe(audits), by);
        }
    }
    rollbacks(run, &mut tally);
    tally
}

fn missing(audit: &Audit, masters: usize, destroyed: usize) -> Violation {
    let state = if audit.superseded {
        "the masters have bootstrapped a new cluster".to_owned()
    } else {
        format!("{} journals hold it", audit.holders.len())
    };
    Violation::CommittedLost {
        committed: audit.committed,
        seen_by: "a master applied it".into(),
        now: format!("{state}, and faults destroyed only {destroyed} of {masters} journals"),
        at: audit.at,
    }
}

fn describe(audits: &[Audit]) -> String {
    let index = audits.last().map_or(0, |audit| audit.committed.index);
    let files =
        audits.iter().rfind(|audit| !audit.holders.is_empty()).into_iter().flat_map(|audit| audit.files.values());
    let unpersisted = files.filter(|copies| copies.object.is_none()).count();
    format!("the journal up to entry {index}, with {unpersisted} files that no under-store has")
}

/// What was acknowledged after a restored snapshot is lost, unless the cache shows its stores and those have all of it.
fn rollbacks(run: Run<'_>, tally: &mut Tally) {
    if run.evidence.shows_its_stores && run.evidence.restore.as_ref().is_some_and(RestoredFiles::lacks_nothing) {
        return;
    }

    for (_, entry, to) in run.ledger().rollbacks_in_force() {
        let undone = |op: &&Operation| op.acked_change() && op.returned().is_some_and(|at| to < at && at <= entry.from);
        let changes = run.history.iter().filter(undone).count();
        if changes > 0 {
            tally.destroyed(
                LossKind::Metadata,
                format!("{changes} changes acknowledged after the snapshot of {to:.3} s"),
                entry,
            );
        }
    }
}
