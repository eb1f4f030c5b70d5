//! Names that a store still has, and that the masters have forgotten in a restore or a re-bootstrap.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use stormglass_cache::wire::master::is_staged;

use super::copies::{names, new_name, store_differs};
use super::deadlines::IN_FLIGHT;
use super::evidence::{Import, ImportKind, Run};
use super::fault_ledger::before;
use super::model::within;
use super::store_keeps::{StoreLog, conflict_of, may_hold};
use super::{Call, Operation, Reason};
use crate::base::SimTime;
use crate::world::store_log::StoreChange;

/// What a store held when a later incarnation got its mount.
#[derive(Debug, Clone)]
pub(crate) struct Inventory {
    pub at: SimTime,
    pub point: String,
    pub is_local: bool,
    pub entries: Vec<Inherited>,
}

/// A file or directory of an inventory.
#[derive(Debug, Clone)]
pub(crate) struct Inherited {
    /// In the namespace.
    pub path: String,
    pub is_dir: bool,
    pub knowledge: Knowledge,
}

/// What the masters knew of an inherited name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Knowledge {
    /// The restored metadata has the name, with the same kind.
    Restored,
    /// They had yet to list its directory.
    Unlisted,
    /// The restored metadata lacks the name, or has it with the other kind.
    Forgotten,
}

/// How an inherited name is in the way of a path.
#[derive(Clone, Copy)]
enum Obstacle {
    File,
    FileAbove,
    Directory,
}

impl Obstacle {
    /// Whether the file or directory `name` is such an obstacle for `path`.
    fn is_met(self, name: &str, is_dir: bool, path: &str) -> bool {
        let is_at_path = name == path;

        match self {
            Self::File => !is_dir && is_at_path,
            Self::FileAbove => !is_dir && !is_at_path && within(path, name),
            Self::Directory => (is_dir || !is_at_path) && within(name, path),
        }
    }
}

impl Inventory {
    /// The last inventory of the innermost mount of `path`.
    fn of<'a>(run: Run<'a>, path: &str, at: SimTime) -> Option<&'a Self> {
        let applies = |inventory: &&Self| inventory.at <= at && within(path, &inventory.point);
        let inventories = run.evidence.inventories.iter().filter(applies);

        inventories.max_by_key(|inventory| (inventory.point.len(), inventory.at))
    }

    /// Whether a forgotten name is in the way of `path` at some time of `span`. The operation that it has `failed` has moved nothing.
    fn has_obstacle(
        &self,
        run: Run<'_>,
        path: &str,
        obstacle: Obstacle,
        span: &RangeInclusive<SimTime>,
        failed: Option<&Operation>,
    ) -> bool {
        let is_other = |op: &&Operation| failed.is_none_or(|failed| !std::ptr::eq(*op, failed));
        let earlier = run.history.iter().filter(|op| op.invoked <= *span.end()).filter(is_other);
        let renames: Vec<&Operation> = earlier.filter(|op| self.is_later_rename(run, op)).collect();

        self.entries.iter().any(|entry| {
            let is_in_the_way =
                |name: &String| obstacle.is_met(name, entry.is_dir, path) && self.remains(run, entry, name, span);
            let names = possible_names(&entry.path, &renames, *span.start());
            let copies = self.conflict_copies(run, entry, &names);

            names.iter().chain(copies).any(is_in_the_way) && self.is_forgotten(run, entry)
        })
    }

    fn log<'a>(&self, run: Run<'a>) -> Option<&'a StoreLog> {
        run.evidence.stores.iter().find(|log| log.point == self.point)
    }

    /// The content of an inherited file. The log lacks the files that the store had from the start.
    fn content(&self, log: &StoreLog, entry: &Inherited) -> Option<u64> {
        last_change(log, &entry.path, self.at)?.object
    }

    /// The conflict copies that keep a file since an upload has taken one of its `names`. No listing has shown them either.
    fn conflict_copies<'a>(&self, run: Run<'a>, entry: &Inherited, names: &BTreeSet<String>) -> Vec<&'a String> {
        let Some(log) = self.log(run).filter(|_| !entry.is_dir) else { return Vec::new() };
        let content = self.content(log, entry);

        // A copy moves with its directory, and keeps the last part of its name.
        let has_file_name = |original: &str| names.iter().any(|name| file_name(name) == file_name(original));
        let keeps_it = |change: &&StoreChange| match conflict_of(&change.path) {
            Some(original) if content.is_some() => change.object == content && has_file_name(original),
            Some(original) => names.contains(original),
            None => false,
        };
        log.changes.iter().filter(|change| change.at >= self.at).filter(keeps_it).map(|change| &change.path).collect()
    }

    /// Whether the operation is a rename that may have changed the store since this inventory.
    fn is_later_rename(&self, run: Run<'_>, op: &Operation) -> bool {
        let Call::Rename { from, .. } = &op.call else { return false };
        let is_later =
            op.returned().is_none_or(|ended| ended >= self.at) || run.evidence.resumed.contains(&(op.op, self.at));

        is_later && may_hold(op) && !is_staged(from)
    }

    fn is_forgotten(&self, run: Run<'_>, entry: &Inherited) -> bool {
        match entry.knowledge {
            Knowledge::Forgotten => true,
            // A delete spares an object that is newer than the restored file.
            Knowledge::Restored => {
                !entry.is_dir && store_differs(run, &entry.path, self.at) == Some(Reason::OlderState)
            }
            Knowledge::Unlisted => {
                // In a bucket, a directory hides the object of its name.
                let is_below = |other: &Inherited| Obstacle::Directory.is_met(&other.path, other.is_dir, &entry.path);
                let is_hidden = !entry.is_dir && self.entries.iter().any(is_below);

                is_hidden || is_taken_before_mount(run, &entry.path, incarnation_start(run, self.at), self.at)
            }
        }
    }

    /// Whether the entry may be at `name` at some time of `span`.
    fn remains(&self, run: Run<'_>, entry: &Inherited, name: &str, span: &RangeInclusive<SimTime>) -> bool {
        // A store's log does not follow directories. One counts until a listing finds it.
        if entry.is_dir {
            let finds_it = |import: &Import| match &import.kind {
                ImportKind::Discover { entries } => entries.iter().any(|found| found.path == name),
                _ => false,
            };
            return !run.imports().any(|import| (self.at..*span.start()).contains(&import.at) && finds_it(import));
        }

        let Some(log) = self.log(run) else { return true };
        let content = self.content(log, entry);
        let puts_it = |change: &StoreChange| change.object.is_some() && (content.is_none() || change.object == content);

        let was_there = last_change(log, name, self.at.max(*span.start())).map_or(name == entry.path, puts_it);
        was_there
            || log.changes.iter().any(|change| change.path == name && span.contains(&change.at) && puts_it(change))
    }
}

fn file_name(path: &str) -> Option<&str> {
    path.rsplit('/').next()
}

fn last_change<'a>(log: &'a StoreLog, path: &str, until: SimTime) -> Option<&'a StoreChange> {
    log.changes.iter().rfind(|change| change.path == path && change.at <= until)
}

/// Where a forgotten name may be from `since` on. It moves with its directory.
fn possible_names(path: &str, renames: &[&Operation], since: SimTime) -> BTreeSet<String> {
    let mut all = BTreeSet::from([path.to_owned()]);

    for op in renames {
        let moved: Vec<String> = all.iter().filter_map(|name| new_name(op, name)).collect();

        // The name stays in its first place if the masters take that directory for unstored.
        if op.acked_change() && op.returned() < Some(since) {
            all.retain(|name| name == path || new_name(op, name).is_none());
        }
        all.extend(moved);
    }
    all
}

/// Whether a local store cannot take the name that this operation makes, because of a forgotten name of the other kind.
pub(super) fn meets_forgotten_name(run: Run<'_>, op: &Operation) -> bool {
    let (wanted, may_be_file, may_be_dir) = match &op.call {
        Call::Create { path } => (path, true, false),
        Call::Mkdir { path, .. } => (path, false, true),
        Call::Rename { from, to } => (to, true, !is_staged(from)),
        _ => return false,
    };

    let just_before = SimTime(op.invoked.0.saturating_sub(1));
    let ended = op.returned().unwrap_or(op.invoked);
    let Some(inventory) = Inventory::of(run, wanted, ended).filter(|inventory| inventory.is_local) else {
        return false;
    };
    let meets = |obstacle| inventory.has_obstacle(run, wanted, obstacle, &(op.invoked..=ended), Some(op));

    meets(Obstacle::FileAbove)
        || may_be_file && meets(Obstacle::Directory)
        || meets(Obstacle::File) && (may_be_dir || was_a_directory(run, wanted, just_before))
}

/// Whether a revalidation puts a forgotten directory in place of a file, or the reverse. The model checks that a replaced directory was empty.
pub(super) fn reveals_forgotten_name(run: Run<'_>, import: &Import) -> bool {
    let Import { at, path, kind: ImportKind::Revalidate { directory, .. }, .. } = import else { return false };
    let Some(inventory) = Inventory::of(run, path, *at) else { return false };

    // The listing was read before its entry was applied.
    let span = before(*at, IN_FLIGHT)..=*at;
    let meets = |obstacle| inventory.has_obstacle(run, path, obstacle, &span, None);

    if directory.is_empty() {
        meets(Obstacle::File) && was_a_directory(run, path, *at)
    } else {
        meets(Obstacle::Directory)
    }
}

/// Whether an inherited directory has hidden the object at `path` since it was `stored`. A bucket holds both, and its listing shows the directory.
pub(super) fn is_behind_inherited_directory(run: Run<'_>, path: &str, stored: SimTime) -> bool {
    names(run, path, run.ended).any(|(name, until)| {
        let hides_it = |import: &Import| match &import.kind {
            ImportKind::Revalidate { directory, .. } => {
                import.path == name && !directory.is_empty() && reveals_forgotten_name(run, import)
            }
            // A new cluster finds both. The one before it must have stored the object beside a forgotten directory.
            ImportKind::Mount { entries, .. } => {
                let had_forgotten = |inventory: &Inventory| {
                    inventory.has_obstacle(run, &name, Obstacle::Directory, &(stored..=import.at), None)
                };
                entries.iter().any(|entry| entry.dir && entry.path == name)
                    && Inventory::of(run, &name, stored).is_some_and(had_forgotten)
            }
            _ => false,
        };

        run.imports().any(|import| (stored..=until).contains(&import.at) && hides_it(import))
    })
}

/// Whether a client took the name between the start of a cluster and its mount. The first listing then skips the object.
pub(super) fn is_taken_before_mount(run: Run<'_>, path: &str, begun: SimTime, mounted: SimTime) -> bool {
    let takes_it = |op: &Operation| match &op.call {
        Call::Create { path: top } | Call::Rename { to: top, .. } => within(path, top),
        Call::Mkdir { path: made, .. } => within(made, path),
        _ => false,
    };
    let is_between = |op: &Operation| op.invoked <= mounted && op.returned().is_none_or(|ended| ended >= begun);

    run.history.iter().any(|op| is_between(op) && may_hold(op) && takes_it(op))
}

pub(super) fn incarnation_start(run: Run<'_>, at: SimTime) -> SimTime {
    run.lives.iter().copied().rfind(|life| *life <= at).unwrap_or_default()
}

/// Whether the incarnation of this time had a directory at `path`, under this name or an earlier one.
fn was_a_directory(run: Run<'_>, path: &str, at: SimTime) -> bool {
    let begun = incarnation_start(run, at);

    names(run, path, at).take_while(|(_, until)| *until >= begun).any(|(name, until)| {
        let brings_it = |import: &Import| match &import.kind {
            ImportKind::Restore { entries, .. }
            | ImportKind::Mount { entries, .. }
            | ImportKind::Discover { entries } => entries.iter().any(|entry| entry.dir && entry.path == name),
            _ => false,
        };
        let makes = |op: &Operation| {
            // A retry can reach the next incarnation.
            let is_in_time = op.invoked <= until && op.returned().is_none_or(|ended| ended >= begun);
            is_in_time && may_hold(op) && matches!(&op.call, Call::Mkdir { path: made, .. } if within(made, &name))
        };

        run.imports().any(|import| (begun..=until).contains(&import.at) && brings_it(import))
            || run.history.iter().any(makes)
    })
}
