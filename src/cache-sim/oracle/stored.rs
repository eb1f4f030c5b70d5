//! S15: what an under-store has stands in the cache's tree, as long as nobody took it away there.
//!
//! A cache lists a directory once and remembers it: a listing that failed, or came half, must not count as one.

use std::collections::BTreeSet;

use super::copies::store_differs;
use super::coverage::Reason;
use super::deadlines::REACTION;
use super::evidence::{Copies, Import, ImportKind, Run};
use super::fault_ledger::{Effect, Layer, before};
use super::forgotten::{incarnation_start, is_behind_inherited_directory, reveals_forgotten_name};
use super::history::{Call, Operation};
use super::judge::Finding;
use super::model::within;
use super::reach::Needs;
use super::record::RunRecord;
use super::tally::Tally;
use super::violation::Violation;
use crate::base::SimTime;

/// Checks one run.
pub fn check(record: &RunRecord) -> Finding {
    seen(record, &record.setup.external).finding
}

/// Also checks that a file gets a new inode only after its object was replaced.
pub(super) fn tally(run: Run<'_>) -> Tally {
    let mut mounts = if run.evidence.imports.is_some() { Vec::new() } else { run.setup.external.clone() };
    let mut tally = Tally::default();
    for import in run.imports() {
        let current = run.lives.last().is_none_or(|begin| import.at >= *begin);
        match &import.kind {
            ImportKind::Revalidate { url, .. } => {
                let replaced =
                    run.ledger().find(&Effect::ObjectReplaced(url.clone()), SimTime::ZERO, import.at).is_some();
                // S2 asks for the cause of that loss.
                let last_audit = run.evidence.audits.iter().rfind(|audit| audit.at <= import.at);
                let lacks_blocks =
                    |file: &Copies| file.path == import.path && file.object.is_none() && !file.missing.is_empty();
                let destroyed = last_audit.is_some_and(|audit| audit.files.values().any(lacks_blocks));

                let reason = store_differs(run, &import.path, import.at)
                    .or(destroyed.then_some(Reason::CopiesDestroyed))
                    .or_else(|| reveals_forgotten_name(run, import).then_some(Reason::OlderState));
                match reason {
                    _ if replaced => tally.check(None),
                    Some(reason) => tally.skip(reason),
                    None => tally.check(Some(Violation::InodeChanged {
                        seen: format!(
                            "{} got a new inode at {:.3} s, and no fault replaced its object",
                            import.path, import.at
                        ),
                    })),
                }
            }
            ImportKind::Discover { entries } => {
                for file in entries.iter().filter(|entry| !entry.dir) {
                    discovered(run, &file.path, import.at, &mut tally);
                }
            }
            ImportKind::Drop => dropped(run, import, &mut tally),
            _ if !current => {}
            ImportKind::Mount { .. } => mounts.push(import.path.clone()),
            ImportKind::Restore { mounts: all, .. } => mounts.extend(all.iter().map(|(path, _)| path.clone())),
            ImportKind::Unmount => mounts.retain(|mount| *mount != import.path),
        }
    }
    tally.and(seen(run.record, &mounts))
}

/// A name may be dropped only if a restore has brought it back, or a fault has interrupted its removal.
fn dropped(run: Run<'_>, Import { path, at, .. }: &Import, tally: &mut Tally) {
    let restores_it = |import: &Import| match &import.kind {
        ImportKind::Restore { entries, .. } => import.at <= *at && entries.iter().any(|entry| entry.path == *path),
        _ => false,
    };
    // The files of a directory may have gone one by one.
    let is_changed_below = |op: &Operation| op.call.changes() && op.invoked <= *at && within(op.call.path(), path);
    let is_outdated = run.imports().any(restores_it) && run.history.iter().any(is_changed_below);

    match store_differs(run, path, *at).or(is_outdated.then_some(Reason::OlderState)) {
        Some(reason) => tally.skip(reason),
        None => {
            let seen = format!("{path} was dropped at {at:.3} s, and no restore or fault had made it outdated");
            tally.check(Some(Violation::InodeChanged { seen }));
        }
    }
}

/// A listing must not bring back a file that a client has removed.
fn discovered(run: Run<'_>, path: &str, at: SimTime, tally: &mut Tally) {
    let earlier = || run.record.history.iter().filter(|op| op.invoked <= at);
    let is_of_a_client = earlier()
        .any(|op| matches!(&op.call, Call::Create { path: made } | Call::Rename { to: made, .. } if made == path));
    let puts_it_there = |op: &Operation| match &op.call {
        Call::Create { path: made } => made == path,
        // The file may have had any name before.
        Call::Rename { to, .. } => within(path, to),
        _ => false,
    };
    let removal = earlier().rfind(|op| op.acked_change() && super::copies::removes(op, path));
    let is_seeded = run.record.under_store.iter().any(|version| version.path == path);
    let Some(removal) = removal.filter(|_| is_of_a_client || is_seeded) else { return tally.check(None) };

    // A request to the store can be held up until after the removal.
    let mut faults = run.ledger().during(before(removal.invoked, REACTION), removal.returned().unwrap_or(at));
    let is_delayed = faults.any(|entry| can_delay_the_store(run, &entry.effect) && Needs::MASTERS.is_hit(run, entry));

    // A restore can bring back, or hide, only what was there before it.
    let was_moved_there = earlier().any(|op| matches!(op.call, Call::Rename { .. }) && puts_it_there(op));
    let predates = |life: &SimTime| {
        is_seeded || was_moved_there || earlier().take_while(|op| op.invoked < *life).any(puts_it_there)
    };
    // What a client has removed may have been a forgotten directory, which hid the object of its name.
    let was_hidden = || is_behind_inherited_directory(run, path, incarnation_start(run, at));
    if run.lives.iter().any(|life| *life <= at && predates(life)) || was_hidden() {
        tally.skip(Reason::OlderState);
    } else if let Some(reason) = store_differs(run, path, at).or(is_delayed.then_some(Reason::Blocked)) {
        tally.skip(reason);
    } else {
        let seen =
            format!("{path} was removed at {:.3} s, and a listing brought it back at {at:.3} s", removal.invoked);
        tally.check(Some(Violation::ObjectLeftBehind { seen }));
    }
}

/// Only masters write to a store, so a fault on the host of a worker or a mount alone delays nothing there.
fn can_delay_the_store(run: Run<'_>, effect: &Effect) -> bool {
    let Effect::Blocked { layer, member, host } = effect else { return false };

    let mut stores = run.evidence.client_errors.iter().flat_map(|errors| &errors.stores);
    let is_master = run.evidence.masters.contains(member);
    let is_store = stores.any(|(store, _)| store == host);
    let is_on_the_way = is_master || is_store;
    // A node's links and disk are those of all its pods. Only a storm has the hosts of its stores.
    let may_be_on_the_way = is_on_the_way || run.cluster.is_some() || run.evidence.client_errors.is_none();

    match layer {
        // The API server and the cloud's disks are services too.
        Layer::Service => is_store || run.evidence.client_errors.is_none(),
        Layer::Scheduling => is_on_the_way,
        Layer::Network | Layer::Disk => may_be_on_the_way,
        _ => false,
    }
}

fn seen(record: &RunRecord, mounts: &[String]) -> Tally {
    let mut finding = Tally::default();
    let Some(tree) = &record.final_tree else { return finding };
    let scanned: BTreeSet<&str> = tree.entries.iter().map(|(path, _)| path.as_str()).collect();
    let stands = |path: &str| scanned.contains(path);
    // Nothing is promised of what is not mounted.
    let mounted: Vec<&String> = mounts.iter().filter(|mount| *mount == "/" || stands(mount)).collect();
    let taken: Vec<(&str, bool)> = record
        .history
        .iter()
        .filter(|op| op.acked_change() || op.answer().is_none())
        .filter_map(|op| match &op.call {
            Call::Delete { path: gone, .. } | Call::Rename { from: gone, .. } => {
                Some((gone.as_str(), op.acked_change()))
            }
            _ => None,
        })
        .collect();
    for stored in &record.under_store {
        let path = stored.path.as_str();
        if !mounted.iter().any(|mount| within(path, mount)) {
            continue;
        }
        match taken.iter().filter(|(gone, _)| within(path, gone)).map(|(_, acked)| *acked).max() {
            Some(true) => {}
            // S1 decides whether a removal without an answer took effect.
            Some(false) => finding.skip(Reason::NoReference),
            None => finding.check((!stands(path)).then(|| Violation::StoredFileUnseen { path: path.to_owned() })),
        }
    }
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::history::Content;
    use crate::oracle::observation::{FinalTree, UfsVersion};
    use crate::oracle::record::Setup;
    use crate::oracle::testing::{History, at, file, seen};

    #[test]
    fn a_file_of_the_store_must_be_seen_where_its_store_is_mounted() {
        let mount = ("/hbase".to_owned(), seen("/hbase", 1, true));
        let notes = ("/hbase/notes".to_owned(), file("/hbase/notes", 2, 9));
        let mut removed = History::default();
        removed.delete("/hbase").span(0, 1);
        let unseen = Violation::StoredFileUnseen { path: "/hbase/notes".into() };
        for (entries, history, checks, violations) in [
            (vec![mount.clone(), notes], vec![], 1, vec![]),
            (vec![mount.clone()], vec![], 1, vec![unseen]),
            (vec![mount], removed.ops, 0, vec![]),
            (vec![], vec![], 0, vec![]),
        ] {
            let content = Content { key: "notes".into(), version: 1 };
            let finding = check(&RunRecord {
                history,
                setup: Setup { external: vec!["/hbase".into()], ..Setup::default() },
                under_store: vec![UfsVersion { path: "/hbase/notes".into(), content, from: at(0) }],
                final_tree: Some(FinalTree { entries, ..FinalTree::default() }),
                ..RunRecord::default()
            });
            assert_eq!((finding.checks, finding.violations), (checks, violations));
        }
    }
}
