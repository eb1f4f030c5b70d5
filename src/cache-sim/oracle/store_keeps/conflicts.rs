//! The rules of S17 for conflicts: an upload or a delete after a restore spares a newer object, and a conflict copy has a cause.

use std::collections::BTreeSet;

use stormglass_cache::master::CONFLICT_MARK;

use super::{Object, Store, may_hold, writes};
use crate::base::SimTime;
use crate::oracle::copies::{new_name, origin_of_restored, removes, restored_file, store_differs, written_since};
use crate::oracle::evidence::{Import, ImportKind};
use crate::oracle::{Call, Operation, Outcome, Reason, Violation};
use crate::world::store_log::StoreChange;

/// The path whose conflict the object at `path` keeps, if it is a conflict copy.
pub(crate) fn conflict_of(path: &str) -> Option<&str> {
    let (original, tag) = path.rsplit_once(CONFLICT_MARK)?;
    (tag.len() == 8 && tag.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(original)
}

/// Whether an acknowledged change took effect after another one. If they overlap, the journal decides.
fn follows(op: &Operation, other: &Operation) -> bool {
    let index = |op: &Operation| match op.outcome {
        Outcome::Acked { index, .. } => Some(index),
        _ => None,
    };

    Some(op.invoked) >= other.returned() || op.returned() >= Some(other.invoked) && index(op) > index(other)
}

impl<'a> Store<'a> {
    /// Whether a conflict copy beside `path` has this content.
    pub(super) fn has_conflict_copy(&self, path: &str, content: u64) -> bool {
        let mut beside = self.objects.range(path..).take_while(|(other, _)| other.starts_with(path));
        beside.any(|(other, copy)| conflict_of(other) == Some(path) && copy.content == content)
    }

    /// The cache stores a conflict copy for `path`. It must have had a reason not to know what is there.
    pub(super) fn judge_conflict(&mut self, path: &str, at: SimTime) {
        let reason = match self.objects.get(path).copied() {
            Some(other) if other.theirs => return self.tally.check(None),
            Some(other) if self.was_hidden(other, at) => Some(Reason::OlderState),
            // Such masters did not note which version they had stored.
            Some(other) if other.since < self.log.unguarded_until => Some(Reason::NoReference),
            Some(other) => self.why_left(path, other).or_else(|| store_differs(self.run, path, at)),
            // A directory has the name.
            None => self.last_restore(at).map(|_| Reason::OlderState),
        };

        match reason {
            Some(reason) => self.tally.skip(reason),
            None => {
                let seen = format!("at {at:.3} s the cache took its own object {path} for a conflict");
                self.tally.check(Some(Violation::NeedlessConflict { seen }));
            }
        }
    }

    /// The cache removes or replaces its own object `old`, and keeps no copy. A restore must not have made it forget that object.
    pub(super) fn judge_restored(&mut self, change: &StoreChange, old: Object<'_>) {
        let (path, at) = (change.path.as_str(), change.at);
        let Some(restore) = self.restore_in_effect(at).filter(|restore| old.since <= restore.at) else {
            return self.tally.check(None);
        };
        // Without it, no write is known to be later than the restored file.
        let Some(origin) = origin_of_restored(self.run, restore, path) else {
            return self.tally.skip(Reason::NoReference);
        };

        // A file replaces all that was closed at `path` before it came there, even if it was written earlier.
        let arrival = self.arrival(origin, path, restore.at);
        let is_close =
            |op: &&Operation| self.closed(op) == Some(path) && arrival.is_none_or(|rename| follows(op, rename));
        let later_closes: Vec<&Operation> = written_since(self.run, restore, path).filter(is_close).collect();
        // The object is then no newer than the restored file.
        if later_closes.is_empty() {
            return self.tally.check(None);
        }

        // Only a write that had ended can be told from a late upload of an earlier version.
        let first_seen = self.first_seen.get(&old.content).copied().unwrap_or(old.since);
        // Nobody uploads a write that an earlier restore has undone.
        let earlier_restore = self.restore_in_effect(first_seen);
        let undone =
            Vec::from_iter(earlier_restore.into_iter().flat_map(|earlier| written_since(self.run, earlier, path)));
        let wrote_it = |op: &Operation| {
            let has_ended = op.returned().is_some_and(|ended| ended <= old.since);
            let is_undone = undone.iter().any(|other| std::ptr::eq(*other, op));
            op.acked_change() && op.invoked <= first_seen && has_ended && !is_undone
        };
        if !later_closes.iter().any(|op| wrote_it(op)) {
            return self.tally.skip(Reason::NoReference);
        }

        // The cache knows its uploads by their content, and all empty files are equal. The store's log may not show that:
        // it lacks a failed upload, and tells the files of a directory apart by inode.
        let may_be_uploaded = |op: &&Operation| {
            let is_since_restore = op.returned().is_none_or(|ended| ended >= restore.at);
            let is_at_path = op.call.path() == path || writes(op, path);

            is_since_restore && is_at_path && op.invoked <= at && may_hold(op)
        };
        let mut versions = self.run.history.iter().filter(may_be_uploaded).chain([origin]);
        let was_journaled = self.run.evidence.restored_empty_uploads.contains(&(path.to_owned(), restore.at));
        if self.is_empty(old) && (was_journaled || versions.any(|close| self.closes_empty_file(close))) {
            return self.tally.skip(Reason::NoReference);
        }

        if self.run.evidence.is_sighted(path, restore.at, at) {
            return self.tally.check(None);
        }

        let destroyed = if change.object.is_some() { "an upload replaced" } else { "a delete removed" };
        let seen = format!(
            "{path} was stored at {:.3} s; after the restore of older metadata at {:.3} s {destroyed} it at {at:.3} s, \
             and no copy is left",
            old.since, restore.at
        );
        self.tally.check(Some(Violation::NewerObjectOverwritten { seen }));
    }

    /// Whether the store has logged the object as empty.
    fn is_empty(&self, object: Object<'_>) -> bool {
        let mut puts = self.log.empty_puts.iter();
        puts.any(|put| put.at == object.since && put.path == object.path && put.object == Some(object.content))
    }

    /// Whether the operation completes a file without bytes, or publishes such a version.
    fn closes_empty_file(&self, close: &Operation) -> bool {
        let is_empty = |op: &Operation| matches!(op.call, Call::Complete { length: 0, .. });

        match &close.call {
            Call::Rename { from, .. } => self.run.history.iter().any(|op| is_empty(op) && op.call.path() == from),
            _ => is_empty(close),
        }
    }

    /// The last rename before `until` that moved the file of the operation `origin` to `path`.
    fn arrival(&self, origin: &Operation, path: &str, until: SimTime) -> Option<&'a Operation> {
        // After a rename without an answer, the file has either name.
        let mut names = BTreeSet::from([origin.call.path().to_owned()]);
        let mut arrival = None;

        for op in self.removals.iter().filter(|op| (origin.invoked..=until).contains(&op.invoked)) {
            let moved: Vec<String> = names.iter().filter_map(|name| new_name(op, name)).collect();

            if op.acked_change() {
                names.retain(|name| !removes(op, name));
                if moved.iter().any(|name| name == path) {
                    arrival = Some(*op);
                }
            }
            names.extend(moved);
        }
        arrival
    }

    /// Whether the cluster of this time has never seen an earlier cluster's object, because a client took its name before the mount.
    pub(super) fn was_hidden(&self, object: Object<'_>, at: SimTime) -> bool {
        let Some(begun) = self.run.lives.iter().copied().rfind(|life| *life <= at) else { return false };
        // A hidden object moves with its directory.
        if object.since > begun { object.moved_unseen } else { self.is_hidden(object.path, begun) }
    }

    /// Whether an object that arrives `at` is the delayed upload of a file that the last restore has taken away.
    pub(super) fn has_outlived_a_restore(&self, path: &str, at: SimTime) -> bool {
        let Some(restore) = self.last_restore(at) else { return false };
        if restored_file(restore, path).is_some() || !self.may_be_delayed(restore.at) || !self.may_be_delayed(at) {
            return false;
        }

        let last_write = self.run.history.iter().rfind(|op| op.invoked <= at && may_hold(op) && writes(op, path));
        last_write.is_some_and(|op| op.invoked <= restore.at)
    }

    pub(super) fn last_restore(&self, at: SimTime) -> Option<&Import> {
        self.run.imports().rfind(|import| import.at <= at && matches!(import.kind, ImportKind::Restore { .. }))
    }
}
