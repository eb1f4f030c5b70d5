//! S17: the under-store keeps what it was given, gets what was closed, and holds nothing else.
//!
//! It reads every change that the store made, so an object that was gone for a millisecond counts.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_cache::master::state::PERSISTENCE_DIR;
use stormglass_cache::wire::master::is_staged;

pub(super) use self::conflicts::conflict_of;
use super::deadlines::{IN_FLIGHT, REACTION};
use super::evidence::{Import, ImportKind, Run, Window};
use super::fault_ledger::{Effect, Entry, Layer, before};
use super::forgotten::{incarnation_start, is_behind_inherited_directory, is_taken_before_mount};
use super::model::within;
use super::reach::Needs;
use super::tally::Tally;
use super::{Call, Core, Operation, Reason, Violation};
use crate::base::SimTime;
use crate::world::store_log::{Author, Origin, StoreChange};

mod conflicts;
#[cfg(test)]
mod tests;
mod unseen;

/// How many files a leader uploads at once, unless that threshold is lowered. More may wait for each other.
const UPLOADS_AT_ONCE: usize = 16;
/// The largest file whose upload has a deadline, in bytes.
const TIMED_MAX: u64 = 8 << 20;

/// What became of the under-store of one writable mount.
#[derive(Debug, Clone, Default)]
pub(crate) struct StoreLog {
    pub point: String,
    /// With paths of the namespace.
    pub changes: Vec<StoreChange>,
    /// The changes that stored an empty object.
    pub empty_puts: Vec<StoreChange>,
    /// Whether closed files are due there: its write type says so, and the scenario has not narrowed any link.
    pub timed: bool,
    /// Whether the leader uploads one file at a time.
    pub one_upload: bool,
    /// Until when the scenario's `upgrade` kept the masters below protocol version 4.
    pub unguarded_until: SimTime,
    /// The hosts of all under-stores.
    pub hosts: Vec<String>,
    /// When listings were stale.
    pub stale: Vec<Window>,
    /// The ledger entries that only delay the store's answers.
    pub slow: Vec<usize>,
}

#[derive(Clone, Copy)]
struct Object<'a> {
    path: &'a str,
    content: u64,
    since: SimTime,
    /// When it was stored under its first name.
    born: SimTime,
    /// Its path when the last cluster began, if it is that old.
    inherited: Option<&'a str>,
    /// Whether another program wrote it.
    theirs: bool,
    /// Whether a delayed request stored it, or the object that renames copied it from, after its file was removed.
    stray: bool,
    /// Whether a rename copied it from an object that the cluster of that time had never seen.
    moved_unseen: bool,
    /// Whether it came to its path behind the cache's back, or was moved there as a version that the cache did not show.
    came_unseen: bool,
    origin: Option<Origin>,
}

struct Store<'a> {
    run: Run<'a>,
    log: &'a StoreLog,
    /// The deletes and renames that were not refused, in order of invocation.
    removals: Vec<&'a Operation>,
    objects: BTreeMap<&'a str, Object<'a>>,
    /// When the cache last put an object at each path.
    last_stored: BTreeMap<&'a str, SimTime>,
    /// When each content was first stored, under any name.
    first_seen: BTreeMap<u64, SimTime>,
    tally: Tally,
}

pub(super) fn tally(run: Run<'_>) -> Tally {
    let removes = |op: &&Operation| matches!(op.call, Call::Delete { .. } | Call::Rename { .. }) && may_hold(op);
    let of = |log| {
        let removals = run.record.history.iter().filter(removes).collect();
        let mut store = Store {
            run,
            log,
            removals,
            objects: BTreeMap::new(),
            last_stored: BTreeMap::new(),
            first_seen: BTreeMap::new(),
            tally: Tally::default(),
        };
        store.replay();
        store.surplus();
        store.ages();
        store.tally
    };
    run.evidence.stores.iter().map(of).fold(Tally::default(), Tally::and)
}

pub(super) fn may_hold(op: &Operation) -> bool {
    op.acked_change() || op.answer().is_none()
}

/// An upload before its rename, or a local copy before it gets its name.
fn is_temporary(path: &str) -> bool {
    path.contains(PERSISTENCE_DIR) || is_staged(path)
}

/// Whether the operation takes `path` away.
fn takes(op: &Operation, path: &str) -> bool {
    matches!(&op.call, Call::Delete { path: top, .. } | Call::Rename { from: top, .. } if within(path, top))
}

/// Whether the operation can put a file at `path`.
fn writes(op: &Operation, path: &str) -> bool {
    match &op.call {
        Call::Create { path: made } => made == path,
        Call::Rename { to, .. } => within(path, to),
        _ => false,
    }
}

/// Makes one of this oracle's findings from what was seen.
type Broken = fn(String) -> Violation;

impl<'a> Store<'a> {
    fn replay(&mut self) {
        let (mut theirs, log) = (BTreeSet::new(), self.log);
        for change in log.changes.iter().filter(|change| !change.path.ends_with('/')) {
            let StoreChange { at, path, object, by, origin } = change;
            theirs.extend(object.filter(|_| *by == Author::Outside));
            let old = match *object {
                Some(content) => {
                    let original = self.original(path, content, *at);
                    self.first_seen.entry(content).or_insert(*at);
                    // A copy that moves with its directory is no new conflict.
                    if let Some(other) = conflict_of(path).filter(|_| original.is_none() && *by == Author::Process) {
                        self.judge_conflict(other, *at);
                    }

                    let born = original.map_or(*at, |original| original.born);
                    let is_older = self.run.lives.last().is_some_and(|life| life >= at);
                    let inherited = if is_older { Some(&**path) } else { original.and_then(|it| it.inherited) };
                    let theirs = theirs.contains(&content);
                    let stray = match original {
                        Some(original) => original.stray,
                        None => self.is_stray(path, *at) || self.has_outlived_a_restore(path, *at),
                    };
                    let moved_unseen = original.is_some_and(|original| self.was_hidden(original, *at));
                    let came_unseen = original.map_or(*by == Author::Outside, |original| self.is_unseen(original, *at));
                    let object = Object {
                        path,
                        content,
                        since: *at,
                        born,
                        inherited,
                        theirs,
                        stray,
                        moved_unseen,
                        came_unseen,
                        origin: *origin,
                    };
                    self.objects.insert(path, object)
                }
                None => self.objects.remove(path.as_str()),
            };
            let old = old.filter(|old| *by == Author::Process && !is_temporary(path) && Some(old.content) != *object);
            if let Some(old) = old {
                self.judge_destruction(change, old);
            }
            if object.is_some() && *by == Author::Process {
                self.last_stored.insert(path, *at);
            }
        }
    }

    /// The cache removes the object `old`, or replaces it by other content.
    fn judge_destruction(&mut self, change: &StoreChange, old: Object<'_>) {
        let StoreChange { at, path, .. } = change;
        let is_removal = change.object.is_none();
        if self.has_conflict_copy(path, old.content) {
            return self.tally.check(None);
        }
        if let Some(violation) = self.late_work(change, old) {
            return self.tally.check(Some(violation));
        }
        if is_removal && self.has_moved(path, old, *at) {
            return self.tally.check(None);
        }

        let is_asked =
            if is_removal { self.is_deleted(path, old, *at) } else { !old.theirs || self.is_written(path, *at) };
        let how = if !is_asked {
            "unasked"
        } else if self.is_unseen(old, *at) {
            "as a version that the cache did not show,"
        } else if old.theirs {
            return self.tally.check(None);
        } else {
            return self.judge_restored(change, old);
        };

        if let Some(reason) = (!is_asked).then(|| self.why_removed(path, old, *at)).flatten() {
            return self.tally.skip(reason);
        }
        let whose = if old.theirs { "another program" } else { "the cache" };
        let seen = format!(
            "{whose} stored {path} at {:.3} s; at {at:.3} s it was removed {how} and without a copy",
            old.since
        );
        let broken: Broken = if old.theirs {
            |seen| Violation::ForeignObjectDestroyed { seen }
        } else {
            |seen| Violation::ObjectDropped { seen }
        };
        self.tally.check(Some(broken(seen)));
    }

    fn removals_until(&self, at: SimTime) -> impl Iterator<Item = &'a Operation> {
        self.removals[..self.removals.partition_point(|op| op.invoked <= at)].iter().rev().copied()
    }

    /// The object that a rename is copying to `path`.
    fn original(&self, path: &str, content: u64, at: SimTime) -> Option<Object<'a>> {
        self.removals_until(at).find_map(|op| {
            let Call::Rename { from, to } = &op.call else { return None };
            let running = within(path, to) && (op.answer().is_none() || op.returned() >= Some(at));
            let there = running.then(|| self.objects.get(&*format!("{from}{}", &path[to.len()..])))?;
            there.filter(|original| original.content == content).copied()
        })
    }

    /// A delete that got no answer is finished by a later leader, which must spare what was written since.
    fn is_deleted(&self, path: &str, object: Object<'_>, at: SimTime) -> bool {
        self.removals_until(at).filter(|op| matches!(op.call, Call::Delete { .. }) && takes(op, path)).any(|op| match (
            op.returned(),
            op.answer(),
        ) {
            (Some(ended), Some(_)) => ended >= object.since,
            (Some(ended), None) => ended + IN_FLIGHT >= object.since,
            (None, _) => true,
        })
    }

    /// Whether the new name of a rename has its copy, or the rename is undone while the old name still has the original.
    fn has_moved(&self, path: &str, object: Object<'_>, at: SimTime) -> bool {
        self.removals_until(at).any(|op| {
            let Call::Rename { from, to } = &op.call else { return false };
            // Another program may have replaced the original since.
            let holds = |top: &str, other: &str, since: SimTime| {
                let there = within(path, top).then(|| self.objects.get(&*format!("{other}{}", &path[top.len()..])));
                there.flatten().is_some_and(|own| {
                    own.since >= since
                        && (own.content == object.content || top == to && own.theirs && own.since >= object.since)
                })
            };
            let undone = object.since >= op.invoked && (op.answer().is_none() || op.returned() >= Some(at));
            holds(from, to, op.invoked) || undone && holds(to, from, SimTime::ZERO)
        })
    }

    /// Whether a client wrote a file of this name, or renamed one to it, since the cache last stored one there. The last writer wins.
    fn is_written(&self, path: &str, at: SimTime) -> bool {
        let since = self.last_stored.get(path).copied().unwrap_or(SimTime::ZERO);
        let unfinished = |op: &Operation| op.answer().is_none() || op.returned() >= Some(since);
        self.run.history.iter().any(|op| op.invoked <= at && may_hold(op) && writes(op, path) && unfinished(op))
    }

    /// Why an object may have been removed at a client's request, although no request of that time names it.
    fn why_removed(&self, path: &str, object: Object<'_>, at: SimTime) -> Option<Reason> {
        // The client's request may have been held up, and then deletes a later file. S2 checks that the file goes with its object.
        let held_up = |op: &Operation| {
            let faults = |ended| self.run.ledger().during(op.invoked, ended).next().is_some();
            matches!(op.call, Call::Delete { .. }) && op.answer().is_none() && op.returned().is_some_and(faults)
        };
        let is_shown = !object.theirs && !self.is_unseen(object, at);
        if !is_shown {
            return None;
        }
        if self.removals_until(at).any(|op| takes(op, path) && held_up(op)) {
            return Some(Reason::Blocked);
        }

        let has_copy = || self.objects.values().any(|other| other.content == object.content);
        let may_have_asked = |op: &Operation| {
            takes(op, path)
                && self.is_refused_by_a_new_cluster(op, at)
                && (matches!(op.call, Call::Delete { .. }) || has_copy())
        };
        self.run.history.iter().any(may_have_asked).then_some(Reason::OlderState)
    }

    /// Whether the cluster of the time `at` worked on the operation, and a later one has refused its retry. That refusal does not
    /// tell what the first attempt did in the store.
    fn is_refused_by_a_new_cluster(&self, op: &Operation, at: SimTime) -> bool {
        let is_under_way = |time: SimTime| op.invoked <= time && Some(time) <= op.returned();
        let is_first_cluster = self.restore_in_effect(at).is_none_or(|restore| restore.at < op.invoked);
        let is_retried_later = op.attempts > 1 && self.run.lives.iter().any(|begun| is_under_way(*begun));

        !may_hold(op) && is_under_way(at) && is_first_cluster && is_retried_later
    }

    /// At the end, each object that the cache wrote is a file. Conflict copies were judged when they were stored.
    fn surplus(&mut self) {
        let Some(tree) = &self.run.record.final_tree else { return };
        if !self.is_mounted(self.run.ended) {
            return self.tally.skip(Reason::NoReference);
        }
        let files: BTreeSet<&str> =
            tree.entries.iter().filter(|(_, seen)| !seen.dir).map(|(path, _)| &**path).collect();
        let objects = std::mem::take(&mut self.objects);
        for (&path, &object) in objects.iter().filter(|(path, object)| !object.theirs && conflict_of(path).is_none()) {
            // A rename that leaves its source behind has made a copy, and the copy inherits nothing.
            let shares = |(other, it): (&&str, &Object<'_>)| *other != path && it.inherited == object.inherited;
            let inherited = object.inherited.filter(|name| *name == path || !objects.iter().any(shares));
            let object = Object { inherited, ..object };
            if files.contains(path) {
                self.tally.check(None);
            } else if let Some(reason) = self.why_left(path, object) {
                self.tally.skip(reason);
            } else {
                let seen =
                    format!("{path} was stored at {:.3} s, and in the end is the object of no file", object.since);
                let found = if is_temporary(path) {
                    Violation::TemporaryObjectLeft { seen }
                } else {
                    Violation::ObjectLeftBehind { seen }
                };
                self.tally.check(Some(found));
            }
        }
    }

    fn why_left(&self, path: &str, object: Object<'_>) -> Option<Reason> {
        let (run, ended) = (self.run, self.run.ended);
        // A restored journal can lack a stored file, and a new cluster can hide one. Either moves with its directory.
        // A new cluster has temporaries of its own.
        let restored =
            run.imports().any(|import| import.at >= object.born && matches!(import.kind, ImportKind::Restore { .. }));
        let unmounted =
            run.imports().any(|import| import.at >= object.since && matches!(import.kind, ImportKind::Unmount));
        let new_cluster = run.lives.last().copied().filter(|life| *life >= object.since);
        let hidden = object.inherited.zip(run.lives.last()).is_some_and(|(name, begun)| self.is_hidden(name, *begun));
        if restored || hidden || is_temporary(path) && (unmounted || new_cluster.is_some()) {
            return Some(Reason::OlderState);
        }
        if is_behind_inherited_directory(run, path, object.born) {
            return Some(Reason::OlderState);
        }

        let listed_stale = |stale: &Window| {
            let removes = |op: &Operation| op.invoked < stale.until && takes(op, path);
            stale.until >= object.since
                && (is_temporary(path)
                    || run.stale_directories().any(|dir| within(path, &dir))
                    || self.removals_until(ended).any(removes))
        };
        if self.log.stale.iter().any(listed_stale) {
            return Some(Reason::NoReference);
        }
        let last = self.removals_until(ended).find(|op| takes(op, path));
        let late = is_temporary(path) || last.is_some_and(|op| op.invoked <= object.since);
        (object.stray || late && self.may_be_delayed(object.since)).then_some(Reason::Blocked)
    }

    /// Whether a fault may have held up a request that arrived `at`: on its way, or with the master that was about to send it.
    fn may_be_delayed(&self, at: SimTime) -> bool {
        let delays = |(position, entry): (usize, &Entry)| {
            (matches!(entry.effect.layer(), Some(Layer::Network | Layer::Scheduling | Layer::Disk))
                || self.log.slow.contains(&position))
                && entry.from <= at
                && at <= entry.until.min(self.run.ended) + REACTION
                && Needs::MASTERS.is_hit(self.run, entry)
        };
        self.run.ledger().entries.iter().enumerate().any(delays)
    }

    /// Whether an object that arrives `at` is delayed and of no file: its path was removed, and nobody has written to it since.
    fn is_stray(&self, path: &str, at: SimTime) -> bool {
        let removed = |op: &&Operation| op.acked_change() && takes(op, path) && op.returned() <= Some(at);
        let Some(removal) = self.removals_until(at).find(removed) else { return false };

        let rewrites = |op: &Operation| {
            let is_later = op.answer().is_none() || op.returned() >= Some(removal.invoked);
            op.invoked <= at && is_later && may_hold(op) && writes(op, path)
        };
        self.may_be_delayed(at) && !self.run.history.iter().any(rewrites)
    }

    /// Whether a client took the name between the start of a cluster and its mount. That cluster never sees the object.
    fn is_hidden(&self, path: &str, begun: SimTime) -> bool {
        let mounts = |import: &&Import| {
            import.at >= begun && import.path == self.log.point && matches!(import.kind, ImportKind::Mount { .. })
        };
        self.run.imports().find(mounts).is_some_and(|mount| is_taken_before_mount(self.run, path, begun, mount.at))
    }

    /// Whether the cluster of this time has the mount.
    fn is_mounted(&self, at: SimTime) -> bool {
        let point = &self.log.point;
        let begun = incarnation_start(self.run, at);
        let mut imports = self.run.imports().rev().filter(|import| (begun..=at).contains(&import.at));
        let last = imports.find_map(|import| match &import.kind {
            ImportKind::Restore { mounts, .. } => Some(mounts.iter().any(|(own, _)| own == point)),
            ImportKind::Mount { read_only, .. } if import.path == *point => Some(!read_only),
            ImportKind::Unmount if import.path == *point => Some(false),
            _ => None,
        });
        last == Some(true)
    }

    /// The path that an acknowledged operation closes. A new version of a file is staged, and closed by its rename.
    fn closed(&self, op: &'a Operation) -> Option<&'a str> {
        let path = match &op.call {
            Call::Complete { path, .. } if !is_staged(path) => path,
            Call::Rename { from, to } if is_staged(from) => to,
            _ => return None,
        };
        (op.acked_change() && within(path, &self.log.point)).then_some(path)
    }

    /// Some version of a file is stored within [`REACTION`] of each close.
    fn ages(&mut self) {
        let mut stored = BTreeMap::<&str, Vec<SimTime>>::new();
        for change in self.log.changes.iter().filter(|change| change.object.is_some() && change.by == Author::Process) {
            stored.entry(&change.path).or_default().push(change.at);
        }
        for op in self.run.record.history.iter().filter(|_| self.log.timed) {
            let (Some(path), Some(closed)) = (self.closed(op), op.returned()) else { continue };
            let landed = stored.get(path).and_then(|all| all.get(all.partition_point(|at| *at < op.invoked)));
            let (landed, due) = (landed.copied().unwrap_or(SimTime::NEVER), closed + REACTION);
            if landed <= due {
                self.tally.check(None);
            } else if self.is_mounted(op.invoked) && !self.is_taken(op, path, due) {
                match self.why_late(op, due) {
                    Ok(reason) => self.tally.skip(reason),
                    Err((broken, seen)) => {
                        self.tally.check(Some(broken(format!("{path} was closed at {closed:.3} s, and {seen}"))));
                    }
                }
            }
        }
    }

    /// Whether the file may have been removed or renamed between its creation and `due`.
    fn is_taken(&self, close: &Operation, path: &str, due: SimTime) -> bool {
        let mut earlier =
            self.run.history.iter().rev().filter(|op| op.invoked <= close.invoked && op.client == close.client);
        let created = match close.call {
            Call::Complete { .. } => earlier.find(|op| matches!(&op.call, Call::Create { path: made } if made == path)),
            _ => None,
        };
        let since = created.unwrap_or(close).invoked;
        self.removals_until(due).any(|op| {
            let replaces = matches!(&op.call, Call::Rename { from, to } if !is_staged(from) && within(path, to));
            (takes(op, path) || replaces) && (op.answer().is_none() || op.returned() >= Some(since))
        })
    }

    /// The reason for a late upload, or else the finding.
    fn why_late(&self, close: &Operation, due: SimTime) -> Result<Reason, (Broken, String)> {
        let (run, from) = (self.run, close.invoked);
        let entries = || run.ledger().entries.iter().enumerate();
        let others = || entries().filter(|(position, _)| !self.log.slow.contains(position)).map(|(_, entry)| entry);
        let unmounts = |at: &SimTime| (from..=due).contains(at) && !self.is_mounted(*at);
        let mut unmounted =
            run.imports().filter(|import| matches!(import.kind, ImportKind::Unmount)).map(|import| import.at);
        if let Some(at) = unmounted.find(unmounts) {
            // A file whose worker is lost does not hold it up.
            let loses = |entry: &Entry| {
                entry.effect.layer() != Some(Layer::Service)
                    && entry.effect != Effect::Reconfigured
                    && Needs::CLUSTER.is_hit(run, entry)
            };
            return match run.ledger().during(from, at).any(loses) {
                true => Ok(Reason::Blocked),
                false => Err((
                    |seen| Violation::UnmountDroppedFile { seen },
                    format!("the unmount at {at:.3} s dropped it before its upload"),
                )),
            };
        }
        let no_quorum = matches!(&run.core, Core::Beyond(outages) if outages.iter().any(|outage| outage.from <= due && outage.until.is_none_or(|end| end >= from)));
        let holds_up = |entry: &Entry| {
            let lingers = match &entry.effect {
                Effect::Refused | Effect::ObjectReplaced(_) => return false,
                // A store that fails restarts no pod.
                Effect::Blocked { layer: Layer::Service, member, .. } if self.log.hosts.contains(member) => REACTION,
                _ => super::client_errors::lingers(run),
            };
            entry.from <= due && entry.until >= before(from, lingers) && Needs::CLUSTER.is_hit(run, entry)
        };
        let busy = run.record.history.iter().filter(|op| (before(from, REACTION)..=due).contains(&op.invoked));
        if no_quorum || others().any(holds_up) {
            Ok(Reason::Blocked)
        } else if due > run.ended
            || busy.filter_map(|op| self.closed(op)).collect::<BTreeSet<_>>().len()
                > if self.log.one_upload { 1 } else { UPLOADS_AT_ONCE }
        {
            Ok(Reason::NotDue)
        } else if matches!(close.call, Call::Complete { length, .. } if length > TIMED_MAX) {
            Ok(Reason::TooLarge)
        } else {
            Err((|seen| Violation::UploadLate { seen }, format!("no version of it was stored for {REACTION:?}")))
        }
    }
}
