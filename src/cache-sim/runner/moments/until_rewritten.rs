//! The freezes of moments with `until_rewritten`: each begins before a call to an under-store takes effect, and ends once a
//! successor has written a path again.
//!
//! While such a moment is sought, the stores take their calls one turn at a time, so that the freeze can fall between two.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use crate::base::SimTime;
use crate::deployment::cluster::Life;
use crate::runner::SLICE;
use crate::runner::{Runner, Simulated};
use crate::scenario::usage::Pace;
use crate::scenario::{Fault, Moment};
use crate::trace::{Awaited, Kind};
use crate::world::store_log::StoreChange;

/// How the note on a freeze begins that has ended by its `for`, or by a heal.
pub(in crate::runner) const NOT_REWRITTEN: &str = "a freeze ended before its path was rewritten";

/// The first version after a takeover may be the frozen master's own work, which its successor has finished.
const VERSIONS: usize = 2;
/// By then the step of a client that has stored the path is over, and so its other names are in place too.
const SETTLED: Duration = SLICE.saturating_mul(10);
const LOOK_EVERY: Duration = SLICE.saturating_mul(5);

#[derive(Debug, Default)]
pub(super) struct Sleepers {
    all: Vec<Sleeper>,
    are_calls_stepped: bool,
    next_look: SimTime,
}

/// A frozen process that waits for its successor.
#[derive(Debug)]
struct Sleeper {
    member: usize,
    address: IpAddr,
    /// The number of its fault.
    fault: usize,
    since: SimTime,
    /// As the trace spells it.
    path: String,
    is_rewritten: bool,
}

/// A moment with `until_rewritten` that has come, and whose freeze has not begun.
pub(super) struct Coming {
    path: String,
    is_at_request: bool,
    fault: usize,
}

impl Runner<'_, Simulated<'_>> {
    pub(super) fn step_store_calls(&mut self) {
        let is_needed = self.moments.sought.iter().any(|sought| sought.moment.until_rewritten.is_some());

        if std::mem::replace(&mut self.moments.sleepers.are_calls_stepped, is_needed) != is_needed {
            self.system.lab.disks.step_store_calls(is_needed);
            for (server, _) in self.cluster.buckets(self.scenario) {
                server.step_requests(is_needed);
            }
        }
    }

    pub(super) fn coming_sleeper(&self) -> Option<Coming> {
        let moment = &self.moments.sought.get(self.moments.came?)?.moment;
        let wanted = moment.until_rewritten.as_ref()?;
        if !matches!(moment.then.as_deref(), Some(Fault::Freeze(_))) {
            return None;
        }

        let awaited = Awaited { says: moment.says.clone(), hosts: None };
        let line = self.system.lab.world.recent().into_iter().rfind(|event| awaited.matches(event));
        let (own_path, is_at_request) = match line.map(|line| line.kind) {
            Some(Kind::Disk { file, .. }) => (file.to_string(), false),
            Some(Kind::Harness { what: "request", text }) => (text.rsplit(' ').next()?.to_owned(), true),
            _ => ("/".to_owned(), false),
        };

        let path = if wanted == Moment::SAME_PATH { own_path } else { wanted.clone() };
        Some(Coming { path, is_at_request, fault: self.faults.count() })
    }

    /// Call it after the moment's fault, before the world goes on.
    pub(super) fn add_sleeper(&mut self, Coming { path, is_at_request, fault }: Coming) {
        let frozen = self.faults.victim.first().copied().filter(|own| self.cluster.members[*own].life == Life::Frozen);
        let Some(member) = frozen.filter(|_| self.faults.count() > fault) else { return };
        let address = self.cluster.members[member].ip.into();

        // To the bucket, a request that waits for the thaw is one that its sender has not yet sent.
        if is_at_request {
            for (server, _) in self.cluster.buckets(self.scenario) {
                server.hold_latest(address);
            }
        }
        self.system.workload.pacer().set(Pace::Steady);

        let since = self.now();
        self.moments.sleepers.all.push(Sleeper { member, address, fault, since, path, is_rewritten: false });
    }

    /// Ends the freezes whose paths are rewritten, and forgets those that are over.
    pub(super) fn follow_sleepers(&mut self) {
        let now = self.now();
        let is_due = now >= self.moments.sleepers.next_look;
        if is_due {
            self.moments.sleepers.next_look = now + LOOK_EVERY;
        }

        for mut sleeper in std::mem::take(&mut self.moments.sleepers.all) {
            if self.cluster.members[sleeper.member].life != Life::Frozen {
                self.forget_sleeper(&sleeper);
                continue;
            }
            if is_due && !sleeper.is_rewritten {
                let changes = self.cluster.store_changes_since(&self.system.lab, self.scenario, sleeper.since);
                sleeper.is_rewritten = is_rewritten(&sleeper.path, &changes, now);
                if sleeper.is_rewritten {
                    self.faults.injector.make_due(sleeper.fault, now);
                }
            }
            self.moments.sleepers.all.push(sleeper);
        }
    }

    fn forget_sleeper(&mut self, sleeper: &Sleeper) {
        for (server, _) in self.cluster.buckets(self.scenario) {
            server.release(sleeper.address);
        }
        if !sleeper.is_rewritten {
            self.outcome.notes.push(format!("{NOT_REWRITTEN}: {}", sleeper.path));
        }

        let pacer = self.system.workload.pacer();
        pacer.set(self.scenario.spec.usage.unwrap_or_default().pace);
        pacer.strike();
    }
}

/// Whether a file at or below `path` has had new versions among these changes, and has been in place for a moment.
fn is_rewritten(path: &str, changes: &[StoreChange], now: SimTime) -> bool {
    let mut by_file: BTreeMap<&str, (usize, &StoreChange)> = BTreeMap::new();
    for change in changes.iter().filter(|change| change.origin.is_some() && is_below(&change.path, path)) {
        let (versions, last) = by_file.entry(&change.path).or_insert((0, change));
        *versions += usize::from(change.object.is_some());
        *last = change;
    }

    by_file.values().any(|(versions, last)| *versions >= VERSIONS && last.object.is_some() && last.at + SETTLED <= now)
}

/// A store's log has paths from its own root, and the trace puts a mount point or a bucket's name before those.
fn is_below(logged: &str, traced: &str) -> bool {
    let top = traced.trim_end_matches('/');
    let mut ends = logged.match_indices('/').skip(1).map(|(end, _)| end).chain([logged.len()]);

    top.is_empty() || ends.any(|end| top.ends_with(&logged[..end]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HostId;
    use crate::world::store_log::{Author, Origin};

    #[test]
    fn a_path_is_rewritten_by_two_versions_of_which_the_last_is_in_place() {
        let change = |second, path: &str, object| StoreChange {
            at: SimTime::from_secs(second),
            path: path.into(),
            object,
            by: Author::Process,
            origin: Some(Origin::Host(HostId(1))),
        };
        let changes = [change(1, "/d/f", Some(7)), change(2, "/d/f", Some(7)), change(3, "/d/f", None)];
        let rewritten = |path, count, now| is_rewritten(path, &changes[..count], SimTime::from_secs(now));

        for path in ["/srv/data/d/f", "/bucket/d/", "/d", "/"] {
            assert!(rewritten(path, 2, 9), "{path}");
        }
        assert!(!rewritten("/srv/data/d/g", 2, 9));
        assert!(!rewritten("/d/f", 1, 9));
        assert!(!rewritten("/d/f", 2, 2));
        assert!(!rewritten("/d/f", 3, 9));
    }
}
