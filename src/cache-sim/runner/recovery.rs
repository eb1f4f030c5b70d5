//! Waits until nothing is [pending](Runner::pending). A storm has one limit for that, and a shorter one on each [stall](super::obstacles).
//! A written scenario has limits of its own.
//!
//! The ledger is asked for an excuse only when the waiting leads nowhere.

use std::time::Duration;

use stormglass_planted::sometimes;

use super::Simulated;
use super::obstacles::Obstacles;
use super::pending::Check;
use super::release::Release;
use super::stuck::Wait;
use super::{End, Runner, SLICE};
use crate::base::SimTime;
use crate::oracle::cluster::{BACK_OFF_MAX, PODS_CONVERGE, PODS_GO};
use crate::oracle::deadlines::{REACTION, RECOVERY, RESPONSE};
use crate::oracle::{Due, Reason};
use crate::workload::Program;

/// How long work that needs no retry may take in a written scenario.
pub(super) const WRITTEN_LIMIT: Duration = Duration::from_secs(180);
/// Between two readings of the disks.
const POLL: Duration = Duration::from_secs(2);
/// A storm ends before its limit after so many trace events without progress: several times those of a whole storm.
const FUTILE_EVENTS: u64 = 5_000_000;

#[derive(Default)]
pub(super) struct Recovery {
    /// The checks that missed their limit. They are not awaited again.
    pub failed: Vec<Check>,
    /// The ledger has excused a quorum that did not come back.
    pub no_quorum: bool,
    /// A storm's faults have ended.
    pub is_calm: bool,
    pub obstacles: Obstacles,
    pub release: Release,
    /// Since when nothing is left of a storm's faults.
    pub whole_since: Option<SimTime>,
}

/// The check that is pending now.
struct Awaited {
    check: Check,
    wait: Wait,
    since: SimTime,
    /// When `wait` last changed, and the trace events until then.
    changed: (SimTime, u64),
}

impl Runner<'_, Simulated<'_>> {
    /// A storm's one limit, or else `written`.
    pub(super) fn limit(&self, written: Duration) -> Duration {
        if self.scenario.is_storm() { RECOVERY } else { written }
    }

    /// Waits until all of these hold at once. A storm ends at the first that does not.
    pub(super) fn recover(&mut self, checks: &[Check]) -> Result<(), End> {
        let (start, storm) = (self.now(), self.scenario.is_storm());
        let mut open: Vec<Check> =
            checks.iter().copied().filter(|check| !self.system.recovery.failed.contains(check)).collect();
        let (mut last, mut backed_off) = (None::<Awaited>, false);
        let mut was_recounted = false;
        loop {
            if self.system.recovery.no_quorum || self.torn_down() {
                open.retain(|check| !self.excuse(*check));
            }
            let asked = self.now();
            let Some((check, wait)) = self.pending(&open)? else { break };
            let (now, events) = (self.now(), self.system.lab.world.events());
            let mut awaited = match last.take().filter(|last| last.check == check) {
                Some(last) if !wait.has_moved_from(&last.wait) => Awaited { wait, ..last },
                last => Awaited { check, wait, since: last.map_or(asked, |last| last.since), changed: (now, events) },
            };
            let (waited, (from, limit)) = (now.since(awaited.since), self.deadline(&awaited, start));
            let futile = storm && waited >= REACTION && events - awaited.changed.1 > FUTILE_EVENTS;
            if storm && self.healed.is_some() {
                self.upgrade_refused_masters();
            }

            let mut stall = self.stall(&awaited, start);
            if stall.is_some() && self.awaits_repeated_count(&awaited.wait) {
                was_recounted = true;
                stall = None;
            }
            if let Some(stall) = &stall {
                awaited.wait.seen += stall;
            }
            let late = futile || stall.is_some() || now.since(from.max(self.faults.ledger.backoff_end())) >= limit;
            backed_off |= !late && now.since(from) >= limit;
            if (late || storm && waited >= RESPONSE && self.may_never_recover()) && self.excuse(check) {
                open.retain(|other| *other != check);
            } else if late {
                open.retain(|other| *other != check);
                if let Some(limit) = self.stall_limit(check).filter(|_| check == Check::Objects && stall.is_some()) {
                    self.system.observers.objects_stalled(limit);
                }
                self.give_up(awaited)?;
            } else {
                // Load on a cluster that waits for a long timer shows nothing more. A follower must catch up under it.
                let needs_load = check == Check::Service || awaited.wait.is_for_entries() || self.measures_stalls();
                self.system.workload.pause(storm && !needs_load && now.since(start) >= REACTION);
                let reads_disks = matches!(check, Check::Persisted | Check::Space | Check::Status | Check::Redirects);
                self.advance(now + if reads_disks { POLL.max(waited / 16) } else { SLICE.max(waited / 64) })?;
                last = Some(awaited);
            }
        }
        self.system.workload.pause(false);
        if backed_off {
            self.system.auditor.skip("L3", Reason::ControllerBackoff);
        }
        if was_recounted {
            self.system.auditor.skip("L3", Reason::NotDue);
        }
        open.into_iter()
            .filter(|check| *check != Check::Objects)
            .for_each(|check| self.recovered(check.wanted(), start, None));
        Ok(())
    }

    /// Whether a workload times the gaps between its calls.
    pub(super) fn measures_stalls(&self) -> bool {
        self.scenario.spec.workload.programs.iter().any(|program| matches!(program, Program::Reads | Program::Writes))
    }

    /// Describes the wait, if it has lasted too long after a storm although nothing stood in its way.
    fn stall(&self, awaited: &Awaited, start: SimTime) -> Option<String> {
        let check = awaited.check;
        // The ledger decides on a cluster without a quorum, at the limit of the whole recovery.
        if !self.system.recovery.is_calm || self.core.is_out() && check != Check::Masters {
            return None;
        }

        let mut limit = self.stall_limit(check)?;
        if check == Check::Persisted {
            limit += self.upload_back_off(start);
        }
        // What these two see changes without any progress.
        let moved = if matches!(check, Check::Rest | Check::Service) { awaited.since } else { awaited.changed.0 };
        let since = moved.max(self.clear_since(check));

        (self.now().since(since) > limit)
            .then(|| format!("; nothing has held it up since {since:.3} s, and its limit is {limit:?}"))
    }

    /// The retry interval of an upload doubles, so at `start` it waits at most as long as it has been failing.
    fn upload_back_off(&self, start: SimTime) -> Duration {
        start.since(self.faults.ledger.entries.first().map_or(start, |first| first.from))
    }

    /// From when a check's limit counts, and the limit.
    fn deadline(&self, awaited: &Awaited, start: SimTime) -> (SimTime, Duration) {
        let from = start.max(self.core.last_end());
        let back_off = if self.cluster.kubernetes.is_some() { BACK_OFF_MAX } else { Duration::ZERO };
        match awaited.check {
            // Its reads are retried already.
            Check::Scan => (from, Duration::ZERO),
            // These go file by file.
            Check::Persisted => (awaited.changed.0, self.limit(WRITTEN_LIMIT) + self.upload_back_off(start)),
            Check::Space => (awaited.changed.0, self.limit(WRITTEN_LIMIT)),
            _ if self.scenario.is_storm() => (from, RECOVERY),
            // Each object has a bound of its own.
            Check::Objects => (from, Duration::MAX),
            Check::Masters => (from, PODS_GO + PODS_CONVERGE),
            Check::Together => (from, WRITTEN_LIMIT + back_off),
            Check::Service => (from, Duration::ZERO),
            Check::Redirects => (awaited.since, self.bounds().leader),
            Check::Rest => (from, PODS_CONVERGE),
            Check::Majority | Check::Delivered | Check::Equal | Check::Status => (from, WRITTEN_LIMIT),
        }
    }

    /// Whether an outage can last for good. Any other one gets the whole limit to end.
    fn may_never_recover(&self) -> bool {
        !self.core.has_formed() || self.faults.ledger.journal_damage(SimTime::ZERO, self.now()).is_some()
    }

    /// Counts a check as skipped if the ledger says that it cannot hold.
    fn excuse(&mut self, check: Check) -> bool {
        let reason = match check {
            _ if self.torn_down() => Reason::DeletedByUser,
            Check::Masters => return false,
            Check::Majority if self.core.is_out() || !self.core.has_formed() => Reason::NoQuorum,
            _ if self.core.is_out() => {
                sometimes!(self.cluster.kubernetes.is_some() && !self.system.recovery.no_quorum, MajorityLost);
                self.system.recovery.no_quorum = true;
                Reason::NoQuorum
            }
            _ => return false,
        };
        self.system.auditor.skip(if check == Check::Status { "S12" } else { "L3" }, reason);
        true
    }

    fn give_up(&mut self, Awaited { check, wait, since, .. }: Awaited) -> Result<(), End> {
        let storm = self.scenario.is_storm();
        self.system.recovery.failed.push(check);
        // The oracle of objects reports each of them.
        if check != Check::Objects {
            let (wanted, instead) = (check.wanted().into(), Some(wait.seen.clone()));
            self.due.push(Due { step: None, wanted, instead, since, at: self.now(), needs_core: false });
        }
        self.note_stuck(wait, since);
        if check == Check::Masters {
            self.show("kubectl get pod -A -o wide")?;
            self.show("kubectl get events -A")?;
        }
        if storm { Err(End::Stopped) } else { Ok(()) }
    }

    /// An operator has replaced the masters that had no quorum.
    pub(super) const fn expect_quorum(&mut self) {
        self.system.recovery.no_quorum = false;
    }

    /// Notes whether something came about that is due after the heal, or what there was instead.
    pub(super) fn recovered(&mut self, wanted: &str, since: SimTime, instead: Option<String>) {
        let (wanted, at) = (wanted.to_owned(), self.now());
        self.due.push(Due { step: None, wanted, instead, since, at, needs_core: true });
    }
}
