//! The rules of S17 for versions that nobody can have meant to destroy: those that the cache does not show, and those that are
//! newer than the master that destroys them.

use super::{Object, Store, may_hold, writes};
use crate::base::{HostId, SimTime};
use crate::oracle::deadlines::SHORT;
use crate::oracle::evidence::{Import, ImportKind};
use crate::oracle::model::within;
use crate::oracle::observation::{MasterObservation, Role};
use crate::oracle::{Operation, Violation};
use crate::world::store_log::{Origin, StoreChange};

/// The masters are observed once in each slice of time, so a new leader can act a little before it is seen to lead.
const OBSERVED_WITHIN: std::time::Duration = std::time::Duration::from_millis(50);

impl Store<'_> {
    /// Whether the cache cannot be showing this version at `at`. [`Self::judge_restored`] has its own objects at the paths of
    /// restored files.
    pub(super) fn is_unseen(&self, object: Object<'_>, at: SimTime) -> bool {
        let restore = self.restore_in_effect(at).filter(|restore| object.since <= restore.at);
        let since = restore.map_or(object.since, |restore| restore.at);

        let is_unknown = match restore {
            Some(restore) => self.is_forgotten(object, restore, at),
            None => object.came_unseen,
        };
        is_unknown && !self.is_sighted(object.path, since, at)
    }

    /// The last restore whose state can have caused a change at `at`. Until a master leads with that state, the store gets only
    /// what was sent before the restore.
    pub(super) fn restore_in_effect(&self, at: SimTime) -> Option<&Import> {
        let last_leader = self.masters_seen_by(at).iter().rfind(|seen| seen.role == Role::Leader);
        let has_led_since = |restore: &Import| last_leader.is_none_or(|leader| leader.at > restore.at);

        self.run.imports().rfind(|import| {
            matches!(import.kind, ImportKind::Restore { .. }) && import.at <= at && has_led_since(import)
        })
    }

    /// The observations of the masters that can tell of a change at `at`.
    fn masters_seen_by(&self, at: SimTime) -> &[MasterObservation] {
        let masters = &self.run.record.masters;
        &masters[..masters.partition_point(|seen| seen.at <= at + OBSERVED_WITHIN)]
    }

    fn is_forgotten(&self, object: Object<'_>, restore: &Import, at: SimTime) -> bool {
        let ImportKind::Restore { entries, .. } = &restore.kind else { return false };

        match entries.iter().find(|entry| entry.path == object.path) {
            // The restored state will list it from the store.
            Some(entry) if entry.id.is_none() => false,
            Some(_) => object.came_unseen && !self.is_sighted(object.path, object.since, restore.at),
            None => {
                // An upload of the same bytes takes the object for its own, and the store's log does not show that.
                let may_adopt = |op: &Operation| {
                    let is_since_restore = op.returned().is_none_or(|ended| ended >= restore.at);
                    is_since_restore && op.invoked <= at && may_hold(op) && writes(op, object.path)
                };
                object.theirs || !self.run.history.iter().any(may_adopt)
            }
        }
    }

    /// Whether the cache has taken the file at `path` from the store between these times.
    fn is_sighted(&self, path: &str, from: SimTime, until: SimTime) -> bool {
        let mounts_it = |import: &Import| {
            let is_in_time = (from..=until + SHORT).contains(&import.at);
            is_in_time && matches!(import.kind, ImportKind::Mount { .. }) && within(path, &import.path)
        };
        self.run.evidence.is_sighted(path, from, until) || self.run.imports().any(mounts_it)
    }

    /// The finding if a master removes or replaces an object that a later leader has stored.
    pub(super) fn late_work(&self, change: &StoreChange, old: Object<'_>) -> Option<Violation> {
        let (Some(Origin::Host(destroyer)), Some(Origin::Host(author))) = (change.origin, old.origin) else {
            return None;
        };
        if destroyer == author {
            return None;
        }
        let (name, deposed_led_since) = self.last_leadership(destroyer, change.at)?;
        let (successor, successor_led_since) = self.last_leadership(author, old.since)?;

        (deposed_led_since < successor_led_since).then(|| {
            let verb = if change.object.is_some() { "replaced" } else { "removed" };
            let seen = format!(
                "a deposed master {verb} a newer object: {successor} stored {} at {:.3} s, and {name} {verb} it at {:.3} s",
                old.path, old.since, change.at
            );
            Violation::ObjectDropped { seen }
        })
    }

    /// The master on this host that has led last by `at`, and when it began to lead.
    fn last_leadership(&self, host: HostId, at: SimTime) -> Option<(&str, SimTime)> {
        let mut leading = self.masters_seen_by(at).iter().filter(|seen| seen.host == host && seen.role == Role::Leader);

        let last = leading.clone().next_back()?;
        let first = leading
            .find(|seen| (&seen.name, seen.incarnation, seen.term) == (&last.name, last.incarnation, last.term))?;
        Some((&first.name, first.at))
    }
}
