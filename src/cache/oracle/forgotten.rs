//! Names that a store still has, and that the masters have forgotten in a restore or a re-bootstrap.

use super::copies::{names, store_differs};
use super::deadlines::SHORT;
use super::evidence::{Import, ImportKind, Run};
use super::fault_ledger::before;
use super::model::within;
use super::store_keeps::may_hold;
use super::{Call, Operation, Reason};
use crate::base::SimTime;
use crate::stack::wire::master::is_staged;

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

impl Inherited {
    fn obstructs(&self, path: &str, obstacle: Obstacle) -> bool {
        let is_at_path = self.path == path;

        match obstacle {
            Obstacle::File => !self.is_dir && is_at_path,
            Obstacle::FileAbove => !self.is_dir && !is_at_path && within(path, &self.path),
            Obstacle::Directory => (self.is_dir || !is_at_path) && within(&self.path, path),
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

    /// Whether a forgotten name is in the way of `path`. Such a name moves with its directory.
    fn has_obstacle(&self, run: Run<'_>, path: &str, at: SimTime, obstacle: Obstacle) -> bool {
        names(run, path, at).any(|(name, until)| {
            let mut in_the_way = self.entries.iter().filter(|entry| entry.obstructs(&name, obstacle));
            in_the_way.any(|entry| self.is_forgotten(run, entry, at) && !self.was_removed(run, entry, until))
        })
    }

    fn is_forgotten(&self, run: Run<'_>, entry: &Inherited, at: SimTime) -> bool {
        match entry.knowledge {
            Knowledge::Forgotten => true,
            // A delete spares an object that is newer than the restored file.
            Knowledge::Restored => !entry.is_dir && store_differs(run, &entry.path, at) == Some(Reason::OlderState),
            Knowledge::Unlisted => is_taken_before_mount(run, &entry.path, incarnation_start(run, self.at), self.at),
        }
    }

    fn was_removed(&self, run: Run<'_>, entry: &Inherited, until: SimTime) -> bool {
        // An import is noted at the end of its slice of time, so it can follow a removal.
        let span = self.at..=before(until, SHORT);
        let mut changes = run.evidence.stores.iter().flat_map(|log| &log.changes);

        let last = changes.rfind(|change| change.path == entry.path && span.contains(&change.at));
        last.is_some_and(|change| change.object.is_none())
    }
}

/// Whether a local store cannot take the name that this operation makes, because of a forgotten name of the other kind.
pub(super) fn meets_forgotten_name(run: Run<'_>, op: &Operation) -> bool {
    let (wanted, may_be_file, may_be_dir) = match &op.call {
        Call::Create { path } => (path, true, false),
        Call::Mkdir { path, .. } => (path, false, true),
        Call::Rename { from, to } => (to, true, !is_staged(from)),
        _ => return false,
    };

    // The operation itself has moved nothing.
    let just_before = SimTime(op.invoked.0.saturating_sub(1));
    let ended = op.returned().unwrap_or(op.invoked);
    let Some(inventory) = Inventory::of(run, wanted, ended).filter(|inventory| inventory.is_local) else {
        return false;
    };
    let meets = |obstacle| inventory.has_obstacle(run, wanted, just_before, obstacle);

    meets(Obstacle::FileAbove)
        || may_be_file && meets(Obstacle::Directory)
        || meets(Obstacle::File) && (may_be_dir || was_a_directory(run, wanted, just_before))
}

/// Whether a revalidation puts a forgotten directory in place of a file, or the reverse. The model checks that a replaced directory was empty.
pub(super) fn reveals_forgotten_name(run: Run<'_>, import: &Import) -> bool {
    let Import { at, path, kind: ImportKind::Revalidate { directory, .. }, .. } = import else { return false };
    let Some(inventory) = Inventory::of(run, path, *at) else { return false };

    if directory.is_empty() {
        inventory.has_obstacle(run, path, *at, Obstacle::File) && was_a_directory(run, path, *at)
    } else {
        inventory.has_obstacle(run, path, *at, Obstacle::Directory)
    }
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

fn incarnation_start(run: Run<'_>, at: SimTime) -> SimTime {
    run.lives.iter().copied().rfind(|life| *life <= at).unwrap_or_default()
}

/// Whether the incarnation of this time had a directory at `path`, under this name or an earlier one.
fn was_a_directory(run: Run<'_>, path: &str, at: SimTime) -> bool {
    let begun = incarnation_start(run, at);

    names(run, path, at).take_while(|(_, until)| *until >= begun).any(|(name, until)| {
        let restores = |import: &Import| match &import.kind {
            ImportKind::Restore { entries, .. } => entries.iter().any(|entry| entry.dir && entry.path == name),
            _ => false,
        };
        let makes = |op: &Operation| {
            // A retry can reach the next incarnation.
            let is_in_time = op.invoked <= until && op.returned().is_none_or(|ended| ended >= begun);
            is_in_time && may_hold(op) && matches!(&op.call, Call::Mkdir { path: made, .. } if within(made, &name))
        };

        run.imports().any(|import| (begun..=until).contains(&import.at) && restores(import))
            || run.history.iter().any(makes)
    })
}
