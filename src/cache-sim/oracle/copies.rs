//! S2, the contents: every complete file has an intact copy at each audit, and can be read at the end.
//!
//! A missing block is excused only if the ledger destroyed that block after the file was last seen intact.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_cache::wire::master::is_staged;
use stormglass_cache::wire::{BlockId, InodeId};

use super::coverage::{LossKind, Reason};
use super::evidence::{Audit, Copies, Import, ImportKind, Run};
use super::fault_ledger::{Effect, Entry, Layer, SLOW_STORE};
use super::history::{Answer, Call, Operation};
use super::last_copies::{self, Loss};
use super::model::within;
use super::observation::FinalTree;
use super::reach::Needs;
use super::record::{Core, Outage};
use super::tally::Tally;
use super::violation::Violation;
use crate::base::SimTime;
use crate::oracle::deadlines::{IN_FLIGHT, SHORT};

/// What became of a file, as far as it was seen.
#[derive(Clone, Copy)]
enum Fate<'a> {
    /// Intact at this audit.
    Intact(&'a Audit),
    Destroyed(&'a Entry),
    Excused(Reason),
    Violated,
}

struct Files<'a> {
    run: Run<'a>,
    /// The completions of each inode. A rollback can reuse an inode number.
    writes: BTreeMap<InodeId, Vec<&'a Operation>>,
    fates: BTreeMap<InodeId, (&'a str, Fate<'a>)>,
    /// For the files that were whole again only after the final scan had begun: why they were not before.
    whole_after_scan: BTreeMap<InodeId, Reason>,
    tally: Tally,
}

pub(super) fn tally(run: Run<'_>) -> Tally {
    let mut files = Files {
        run,
        writes: BTreeMap::new(),
        fates: BTreeMap::new(),
        whole_after_scan: BTreeMap::new(),
        tally: Tally::default(),
    };
    for op in &run.record.history {
        if let Call::Complete { file, .. } = op.call {
            files.writes.entry(file).or_default().push(op);
        }
    }
    for audits in run.evidence.audits.chunk_by(|a, b| a.incarnation == b.incarnation) {
        audits.iter().for_each(|audit| files.audit(audit));
        files.check_last_copies(audits);
        files.count(audits);
    }
    if let Some(tree) = &run.record.final_tree {
        files.scan(tree);
    }
    for (file, (path, fate)) in std::mem::take(&mut files.fates) {
        match fate {
            Fate::Destroyed(by) if files.acked(file, SimTime::NEVER) => {
                files.tally.destroyed(LossKind::File, path.into(), by)
            }
            Fate::Destroyed(_) => files.tally.skip(Reason::CopiesDestroyed),
            Fate::Excused(reason) => files.tally.skip(reason),
            Fate::Intact(_) | Fate::Violated => {}
        }
    }
    files.tally
}

impl<'a> Files<'a> {
    fn write(&self, file: InodeId, by: SimTime) -> Option<&'a Operation> {
        let writes = self.writes.get(&file)?.iter().copied().filter(|op| op.invoked <= by);
        writes.max_by_key(|op| (op.acked_change(), op.invoked))
    }

    fn acked(&self, file: InodeId, by: SimTime) -> bool {
        self.write(file, by).is_some_and(Operation::acked_change)
    }

    /// When a client was told that the file is closed. A new version of a file is staged, and closed by its rename.
    fn closed(&self, write: &Operation) -> Option<SimTime> {
        let path = write.call.path();
        let publishes = |op: &&Operation| matches!(&op.call, Call::Rename { from, .. } if from == path);
        let last = if is_staged(path) { self.run.history.iter().find(publishes)? } else { write };
        last.returned().filter(|_| last.acked_change())
    }

    fn audit(&mut self, audit: &'a Audit) {
        for (file, copies) in &audit.files {
            let Some(write) = self.write(*file, audit.at) else { continue };
            let owed = copies.owed && self.closed(write).is_some_and(|at| at < audit.at);
            if owed && self.restored_between(write, audit) {
                self.tally.skip(Reason::OlderState);
            } else if owed {
                if !matches!(self.fates.insert(*file, (&copies.path, Fate::Violated)), Some((_, Fate::Violated))) {
                    let error =
                        format!("at {:.3} s it is not in the under-store, as its write type promises", audit.at);
                    self.tally.check(Some(lost(write, &copies.path, error)));
                }
                continue;
            }
            let intact = match self.fates.get(file) {
                _ if copies.intact() => {
                    self.tally.check(None);
                    self.note_intact(*file, &copies.path, audit);
                    continue;
                }
                Some((_, Fate::Intact(then))) => Some(*then),
                Some(_) => continue,
                None => None,
            };
            let since = intact.map_or(SimTime::ZERO, |then| then.at);
            let persisted = copies.object.is_some();
            let running = |op: &Operation| op.invoked <= audit.at && at_work_until(op) >= audit.at;
            // A later leader finishes what a client asked for, however long ago that was.
            let resumed = |op: &Operation| copies.leaving && op.invoked <= audit.at && op.answer().is_none();
            let is_half_removed = persisted && copies.leaving && is_removal_restored(self.run, &copies.path, audit.at);
            let fate = if is_half_removed || self.changed_before_restore(*file, copies, audit) {
                Fate::Excused(Reason::OlderState)
            } else if persisted && removals(self.run, &copies.path).any(|op| running(op) || resumed(op)) {
                self.tally.skip(Reason::NotDue);
                continue;
            } else if persisted && interrupted(self.run, &copies.path, since.max(write.invoked), audit.at) {
                Fate::Excused(Reason::StoreChangedFirst)
            } else if let Some(by) = self.destroyer((*file, &copies.missing), intact, audit).filter(|_| !persisted) {
                Fate::Destroyed(by)
            } else {
                let error = match copies.missing.first().filter(|_| !persisted) {
                    Some(block) => format!("no disk has an intact copy of block {}", block.sequence()),
                    None => "it counts as persisted, and its object is missing or differs".into(),
                };
                self.tally.check(Some(lost(write, &copies.path, format!("at {:.3} s {error}", audit.at))));
                Fate::Violated
            };
            self.fates.insert(*file, (&copies.path, fate));
        }
    }

    /// Only a fault may destroy the blocks of a restored file whose object is gone.
    fn check_last_copies(&mut self, audits: &'a [Audit]) {
        let (followed, losses) = last_copies::follow(audits, |file, audit| self.is_restored(file, audit));
        self.tally.checks += (followed - losses.len()) as u64;

        for Loss { file, copies, whole, broken } in losses {
            let Some(write) = self.write(file, broken.at) else { continue };
            if self.destroyer((file, &copies.missing), Some(whole), broken).is_some() {
                self.tally.skip(Reason::CopiesDestroyed);
                continue;
            }

            let error = format!(
                "a restore brought it back as persisted, the under-store lacks it, and by {:.3} s its last cached copy was evicted",
                broken.at
            );
            self.tally.check(Some(lost(write, &copies.path, error)));
            self.fates.insert(file, (&copies.path, Fate::Violated));
        }
    }

    /// Whether the file comes from a backup or a snapshot.
    fn is_restored(&self, file: InodeId, now: &Audit) -> bool {
        let is_imported = self.run.imports().any(|import| {
            matches!(&import.kind, ImportKind::Restore { entries, .. } if entries.iter().any(|entry| entry.id == Some(file)))
        });
        now.incarnation > 0 && is_imported || self.is_just_rolled_back(file, now)
    }

    /// A file that had lost a block is whole again once the leader finds its object, which may be long after the final scan.
    fn note_intact(&mut self, file: InodeId, path: &'a str, audit: &'a Audit) {
        let reason = match self.fates.insert(file, (path, Fate::Intact(audit))) {
            Some((_, Fate::Destroyed(_))) => Reason::CopiesDestroyed,
            Some((_, Fate::Excused(reason))) => reason,
            _ => return,
        };

        if self.run.record.final_tree.as_ref().is_some_and(|tree| tree.at < audit.at) {
            self.whole_after_scan.insert(file, reason);
        }
    }

    /// Whether the audit reads a restored journal, which may end between the completion of this write and its upload.
    fn restored_between(&self, write: &Operation, audit: &Audit) -> bool {
        let between = |import: &&Import| (write.invoked..=audit.at).contains(&import.at);
        // The audit right after a rollback precedes its import by an instant.
        let rolled_back = |entry: &Entry| matches!(entry.effect, Effect::RolledBack(_)) && entry.from >= write.invoked;
        self.run.imports().filter(between).any(|import| matches!(import.kind, ImportKind::Restore { .. }))
            || self.run.ledger().entries[..audit.entries].iter().any(rolled_back)
    }

    /// The entry that made the file incomplete, if each of `blocks` was destroyed between the two audits.
    fn destroyer(
        &self,
        (file, blocks): (InodeId, &[BlockId]),
        intact: Option<&Audit>,
        now: &Audit,
    ) -> Option<&'a Entry> {
        let entries = &self.run.ledger().entries[..now.entries];
        let (earlier, between) = entries.split_at(intact.map_or(0, |then| then.entries));
        let of = |block: &BlockId| {
            let destroys =
                |entry: &&Entry| matches!(&entry.effect, Effect::BlocksDestroyed(all) if all.contains(block));
            // A removed pod's directory stays until its kubelet cleans up, and may hold the only copy until then.
            let copies = intact.and_then(|then| then.files.get(&file));
            let left = copies.is_some_and(|copies| copies.unattended.contains(block));
            let doomed = earlier.iter().filter(|entry| left && entry.until == SimTime::NEVER);
            doomed.chain(between).rfind(destroys)
        };
        blocks.iter().map(of).collect::<Option<Vec<_>>>()?.into_iter().min_by_key(|entry| entry.from)
    }

    /// Whether the file comes from a backup or snapshot, and an earlier incarnation went on to delete, move or persist it.
    fn changed_before_restore(&self, file: InodeId, copies: &Copies, now: &Audit) -> bool {
        let written =
            self.writes.get(&file).and_then(|writes| writes.first()).map_or(SimTime::ZERO, |write| write.invoked);
        if !self.is_restored(file, now) {
            return false;
        }

        let earlier =
            |audit: &&Audit| audit.incarnation < now.incarnation && audit.at > written && !audit.holders.is_empty();
        let same = |then: &Copies| then.path == copies.path && then.object == copies.object.map(|_| true);
        let audits = self.run.evidence.audits.iter().filter(earlier);
        let was_same: Vec<bool> = audits.map(|audit| audit.files.get(&file).is_some_and(same)).collect();

        // What led up to the restored state is no change of that state.
        let reached = was_same.iter().position(|is_same| *is_same).unwrap_or(0);
        was_same[reached..].contains(&false)
    }

    /// Whether the audit is that of a rollback to a snapshot with this file.
    ///
    /// That audit reads only the committed entries. The import has the journal's tail too, which may replace the file.
    fn is_just_rolled_back(&self, file: InodeId, now: &Audit) -> bool {
        let Some(write) = self.write(file, now.at) else { return false };

        self.run.ledger().entries[..now.entries].iter().any(|entry| {
            let Effect::RolledBack(snapshot) = entry.effect else { return false };
            write.invoked <= snapshot && now.at <= entry.from + SHORT
        })
    }

    /// Counts the acknowledged files of one incarnation at its last audit. Those acknowledged later went unchecked.
    fn count(&mut self, audits: &[Audit]) {
        let (Some(last), Some(end)) = (audits.iter().rfind(|audit| !audit.holders.is_empty()), audits.last()) else {
            return;
        };
        for (file, writes) in &self.writes {
            let later = |op: &&Operation| op.acked_change() && last.at < op.invoked && op.invoked < end.at;
            match self.fates.get(file).map(|(_, fate)| fate) {
                _ if writes.iter().any(later) => self.tally.files.count(false),
                _ if !last.files.contains_key(file) || !self.acked(*file, last.at) => {}
                Some(Fate::Destroyed(_) | Fate::Excused(Reason::OlderState)) => {}
                Some(Fate::Intact(then)) => self.tally.files.count(then.at == last.at),
                Some(Fate::Violated) => self.tally.files.count(true),
                Some(Fate::Excused(_)) | None => self.tally.files.count(false),
            }
        }
    }

    /// Every complete file of the final scan was readable, those of the under-stores too.
    fn scan(&mut self, tree: &'a FinalTree) {
        let unreadable: BTreeSet<InodeId> = tree.unreadable.iter().map(|file| file.file).collect();
        let read = |id: &InodeId| self.writes.contains_key(id) && !unreadable.contains(id);
        self.tally.checks += tree.entries.iter().map(|(_, seen)| seen.id).filter(read).count() as u64;
        for file in &tree.unreadable {
            if !matches!(self.fates.get(&file.file), None | Some((_, Fate::Intact(_)))) {
                continue;
            }
            if let Some(reason) = self.whole_after_scan.get(&file.file) {
                self.tally.skip(*reason);
                continue;
            }

            let (path, error) = (&file.path, file.error.clone());
            let write = self
                .write(file.file, SimTime::NEVER)
                .filter(|_| self.fates.contains_key(&file.file) || self.run.evidence.audits.is_empty());
            let audits = &self.run.evidence.audits;
            let before_scan = audits.iter().rfind(|audit| audit.at <= tree.at);
            let at_the_end = audits.last().and_then(|audit| audit.files.get(&file.file));
            let has_its_object = at_the_end.is_some_and(|copies| copies.object == Some(true));

            if let Some(by) = self.out_of_reach(file.file, audits.last()) {
                self.fates.insert(file.file, (path, Fate::Destroyed(by)));
            } else if has_its_object && before_scan.is_some() && self.out_of_reach(file.file, before_scan).is_some() {
                // The leader has found its object since.
                self.tally.skip(Reason::CopiesDestroyed);
            } else if let Some(write) = write {
                self.tally.check(Some(lost(write, path, error)));
            } else if let Some(reason) = store_differs(self.run, path, self.run.ended) {
                self.tally.skip(reason);
            } else {
                let (since, at) = (self.run.healed.unwrap_or_default(), self.run.ended);
                self.tally.check(Some(Violation::NotRecovered {
                    wanted: format!("{path} can be read"),
                    seen: error,
                    since,
                    at,
                }));
            }
        }
    }

    /// The entry that left a block of the file where no worker ran at this audit. Without audits, one that destroyed a block of it.
    fn out_of_reach(&self, file: InodeId, audit: Option<&Audit>) -> Option<&'a Entry> {
        let copies = audit.and_then(|audit| audit.files.get(&file)).filter(|copies| copies.object.is_none());
        self.run.ledger().entries.iter().rfind(|entry| match (&entry.effect, copies) {
            (Effect::BlocksStranded(all) | Effect::BlocksDestroyed(all), Some(copies)) => {
                copies.unattended.iter().any(|block| all.contains(block))
            }
            (Effect::BlocksDestroyed(all), None) => audit.is_none() && all.iter().any(|block| block.file() == file),
            _ => false,
        })
    }
}

fn lost(write: &Operation, path: &str, error: String) -> Violation {
    let (write, path) = (Box::new(write.clone()), path.to_owned());
    if write.acked_change() {
        Violation::LostAckedBytes { write, path, error }
    } else {
        Violation::CompleteWithoutBytes { write, path, error }
    }
}

/// Whether the operation can remove or replace the object of `path`.
pub(super) fn removes(op: &Operation, path: &str) -> bool {
    match &op.call {
        Call::Delete { path: removed, .. } => within(path, removed),
        Call::Rename { from, to } => within(path, from) || within(path, to),
        _ => false,
    }
}

fn removals<'a>(run: Run<'a>, path: &str) -> impl Iterator<Item = &'a Operation> {
    run.record.history.iter().filter(move |op| removes(op, path))
}

/// A leader goes on with the request of a client that has died or given up.
fn at_work_until(op: &Operation) -> SimTime {
    match op.returned() {
        Some(at) if op.answer().is_none() => at + IN_FLIGHT,
        returned => returned.unwrap_or(SimTime::NEVER),
    }
}

/// Whether something can have stopped that work after the client was gone: a missing quorum, another fault, or a new term.
fn disturbed_later(run: Run<'_>, op: &Operation) -> bool {
    let Some(gone) = op.returned() else { return false };
    let until = at_work_until(op);
    let during = |outage: &Outage| outage.from <= until && outage.until.is_none_or(|end| op.invoked <= end);
    let term_at = |at| run.masters.iter().take_while(|seen| seen.at <= at).map(|seen| seen.term).max();
    matches!(&run.core, Core::Beyond(outages) if outages.iter().any(during))
        || run.ledger().during(gone, until).any(|entry| entry.from > gone)
        || term_at(gone) < term_at(until)
}

/// Whether a fault interrupted a delete or rename of `path` in this time.
pub(super) fn interrupted(run: Run<'_>, path: &str, from: SimTime, until: SimTime) -> bool {
    let retried = run.history.iter().filter(|op| (op.answer().is_none() || op.attempts > 1) && op.invoked <= until);
    retried.filter(|op| removes(op, path)).any(|op| {
        let returned = op.returned().unwrap_or(SimTime::NEVER);
        let ended = if disturbed_later(run, op) { at_work_until(op) } else { returned };
        // The master's request to the under-store outlives the operation on a held link, or in a store that is slow.
        let lands = run.ledger().during(op.invoked, ended).filter_map(|entry| match entry.effect.layer()? {
            Layer::Network => Some(entry.until),
            Layer::Service => Some(entry.until.min(run.ended) + SLOW_STORE),
            _ => None,
        });
        // A leader finishes the change whatever becomes of its client or of the workers.
        let is_interrupted = run.ledger().blocking(op.invoked, ended).any(|entry| Needs::MASTERS.is_hit(run, entry));
        from <= lands.fold(ended, SimTime::max)
            && is_interrupted
            && run.ledger().blocked(op.invoked, returned).is_some()
    })
}

/// Why the object of `path` may differ from what the metadata says by this time, although nobody replaced it from outside.
pub(super) fn store_differs(run: Run<'_>, path: &str, at: SimTime) -> Option<Reason> {
    names(run, path, at).find_map(|(name, until)| differs_in_place(run, &name, until))
}

/// Where the operation moves `path`, if it renames that file or a directory above it.
pub(super) fn new_name(op: &Operation, path: &str) -> Option<String> {
    match &op.call {
        Call::Rename { from, to } if within(path, from) => Some(format!("{to}{}", &path[from.len()..])),
        _ => None,
    }
}

/// `path`, and the names that renames may have moved it from, newest first. Each comes with the time until which it held.
pub(super) fn names<'a>(run: Run<'a>, path: &str, at: SimTime) -> impl Iterator<Item = (String, SimTime)> + 'a {
    let mut earlier = run.record.history.iter().rev().filter(|op| op.acked_change() || op.answer().is_none());

    std::iter::successors(Some((path.to_owned(), at)), move |(path, at)| {
        earlier.find_map(|op| match &op.call {
            Call::Rename { from, to } if op.invoked <= *at && within(path, to) && !is_staged(from) => {
                Some((format!("{from}{}", &path[to.len()..]), op.invoked))
            }
            _ => None,
        })
    })
}

fn differs_in_place(run: Run<'_>, path: &str, at: SimTime) -> Option<Reason> {
    if is_undone(run, path, at) || is_restored_wrong(run, path, at) {
        Some(Reason::OlderState)
    } else if interrupted(run, path, SimTime::ZERO, at) {
        Some(Reason::StoreChangedFirst)
    } else if run.stale_directories().any(|dir| within(path, &dir)) {
        Some(Reason::NoReference)
    } else {
        None
    }
}

/// Whether a rollback has undone a write or a removal of `path` by this time.
fn is_undone(run: Run<'_>, path: &str, at: SimTime) -> bool {
    run.ledger().during(SimTime::ZERO, at).any(|entry| {
        let Effect::RolledBack(to) = entry.effect else { return false };
        let writes = |op: &Operation| matches!(op.call, Call::Complete { .. }) && op.call.path() == path;
        let undone = |op: &&Operation| op.invoked <= entry.from && op.returned().is_none_or(|ended| ended >= to);
        run.history.iter().filter(undone).any(|op| removes(op, path) || writes(op))
    })
}

/// Whether a rollback has returned to a snapshot that caught a removal of `path` between its intent and its end.
///
/// The client may have got its answer since. A new file at `path` has nothing to do with that removal.
fn is_removal_restored(run: Run<'_>, path: &str, at: SimTime) -> bool {
    run.ledger().during(SimTime::ZERO, at).any(|entry| {
        let Effect::RolledBack(snapshot) = entry.effect else { return false };
        let is_caught = |op: &Operation| op.invoked <= snapshot && snapshot <= at_work_until(op);

        removals(run, path).any(is_caught) && !is_rewritten(run, path, entry.from, at)
    })
}

/// Whether the file at `path` is still the one that a restore brought back, and that one was pending or outdated.
///
/// A backup or a snapshot knows nothing of later writes, nor of what became of its unfinished ones.
fn is_restored_wrong(run: Run<'_>, path: &str, at: SimTime) -> bool {
    let is_current = |restored: SimTime| restored <= at && !is_rewritten(run, path, restored, at);

    let was_pending = run.evidence.restored_unstored.iter().any(|(own, since)| own == path && is_current(*since));
    let is_outdated = |import: &Import| written_since(run, import, path).next().is_some() && is_current(import.at);
    was_pending || run.imports().any(is_outdated)
}

/// Whether a client has closed a new file at `path` between the two times. The harness notes events a little late.
fn is_rewritten(run: Run<'_>, path: &str, from: SimTime, until: SimTime) -> bool {
    let closes = |op: &Operation| match &op.call {
        Call::Complete { path: closed, .. } => closed == path,
        Call::Rename { from, to } => is_staged(from) && to == path,
        _ => false,
    };
    let is_between = |op: &Operation| op.invoked > from && op.returned().is_some_and(|ended| ended + SHORT < until);
    // The close of a file that was open at the restore completes the restored file.
    let began_before = |op: &Operation| match op.call {
        Call::Complete { file, .. } => run.imports().any(|import| restored_file(import, path) == Some(file)),
        _ => false,
    };

    run.history.iter().any(|op| op.acked_change() && closes(op) && is_between(op) && !began_before(op))
}

/// The file that a restore brings back at `path`.
pub(super) fn restored_file(restore: &Import, path: &str) -> Option<InodeId> {
    let ImportKind::Restore { entries, .. } = &restore.kind else { return None };
    entries.iter().find(|entry| entry.path == path && !entry.dir)?.id
}

/// The operation that completed that file, or else made it. None if the cache has listed the file from its store.
pub(super) fn origin_of_restored<'a>(run: Run<'a>, restore: &Import, path: &str) -> Option<&'a Operation> {
    let restored = restored_file(restore, path)?;
    let completes = |op: &&Operation| matches!(op.call, Call::Complete { file, .. } if file == restored);
    let creates = |op: &&Operation| matches!((&op.call, op.answer()), (Call::Create { .. }, Some(Answer::Info(made))) if made.id == restored);

    let history = &run.record.history;
    history.iter().find(completes).or_else(|| history.iter().find(creates))
}

/// The operations before a restore that wrote, replaced or removed the file at `path` after the version that the restore brings back.
pub(super) fn written_since<'a>(run: Run<'a>, restore: &Import, path: &str) -> impl Iterator<Item = &'a Operation> {
    let own_write = origin_of_restored(run, restore, path);
    let is_later = move |op: &&Operation| {
        // The version may have been staged, and then came to its place by a rename. A rename away from that place removes it.
        let is_own = own_write.is_some_and(|own| {
            op.invoked <= own.invoked
                || matches!(&op.call, Call::Rename { from, .. } if from == own.call.path() && from != path)
        });
        let writes = matches!(op.call, Call::Complete { .. }) && op.call.path() == path;
        // An earlier attempt of a refused operation may have reached the store.
        let may_have_effect = op.acked_change() || op.answer().is_none() || op.attempts > 1;

        op.invoked <= restore.at && !is_own && may_have_effect && (writes || removes(op, path))
    };
    let candidates = if restored_file(restore, path).is_some() { &run.record.history[..] } else { &[] };
    candidates.iter().filter(is_later)
}
