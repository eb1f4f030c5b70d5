//! What the faults and the scenario's commands destroyed or blocked.
//!
//! Only the harness writes it. Only an entry here excuses a loss or a delay, and only for its data and its time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use stormglass_cache::wire::BlockId;

use super::deadlines::{REACTION, SHORT};
use crate::base::{HostId, SimTime};
use crate::harness::inject::ledger::{self, Blocked, Ledger};
pub(crate) use crate::harness::inject::ledger::{Cause, Layer};
use crate::steps::{OnDisk, OnLink};

/// The harness's ledger, with the cache's effects.
#[derive(Debug, Default, Clone)]
pub struct FaultLedger {
    ledger: Ledger<Effect>,
    /// By the step of a fault on links: the hosts at their other ends.
    peers: BTreeMap<String, BTreeSet<HostId>>,
}

pub(crate) type Entry = ledger::Entry<Effect>;

impl Deref for FaultLedger {
    type Target = Ledger<Effect>;

    fn deref(&self) -> &Ledger<Effect> {
        &self.ledger
    }
}

impl DerefMut for FaultLedger {
    fn deref_mut(&mut self) -> &mut Ledger<Effect> {
        &mut self.ledger
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// A member is blocked.
    Blocked {
        layer: Layer,
        member: String,
        host: HostId,
    },
    /// The pod of this name is deleted.
    PodRemoved(String),
    /// A command changed what Kubernetes is asked to run.
    Reconfigured,
    /// A command asks to take this master out of the quorum.
    QuorumRemove(String),
    /// Such a command was refused.
    Refused,
    /// A controller failed under a fault, and waits before it tries again.
    Backoff,
    /// The journal of this master is destroyed, or left on a node that the master has left.
    JournalDestroyed(String),
    /// The journals of all masters are put back to a snapshot of this time.
    RolledBack(SimTime),
    BlocksDestroyed(BTreeSet<BlockId>),
    /// These blocks stay on a node whose worker was removed.
    BlocksStranded(BTreeSet<BlockId>),
    /// The object at this URL is replaced.
    ObjectReplaced(String),
}

impl From<Blocked> for Effect {
    fn from(Blocked { layer, member, host }: Blocked) -> Self {
        Self::Blocked { layer, member, host }
    }
}

impl Effect {
    /// The layer that it blocks, if any.
    pub const fn layer(&self) -> Option<Layer> {
        if let Self::Blocked { layer, .. } = self { Some(*layer) } else { None }
    }

    /// Whether it is aimed at this member, or at something of its host that the member needs.
    pub fn hits(&self, name: &str, on: HostId) -> bool {
        match self {
            Self::Blocked { layer: Layer::Power | Layer::Network | Layer::Disk, host, .. } => *host == on,
            Self::Blocked { member, .. } | Self::PodRemoved(member) => member == name,
            _ => false,
        }
    }
}

impl FaultLedger {
    /// Notes the hosts at the other ends of the links that a step hits.
    pub fn note_peers(&mut self, step: &str, peers: impl IntoIterator<Item = HostId>) {
        self.peers.entry(step.into()).or_default().extend(peers);
    }

    /// None for an entry that is not on links, and for one that may hit any link of its host.
    pub fn peers_of(&self, entry: &Entry) -> Option<&BTreeSet<HostId>> {
        self.peers.get(&entry.cause.step).filter(|peers| !peers.is_empty())
    }

    /// Whether the entry of a fault on links is on the link between these hosts.
    fn is_between(&self, entry: &Entry, one: HostId, other: HostId) -> bool {
        let Effect::Blocked { host, .. } = entry.effect else { return false };
        let reaches = |peer| self.peers_of(entry).is_none_or(|peers| peers.contains(&peer));

        host == one && reaches(other) || host == other && reaches(one)
    }

    /// The latest entry that blocked or removed a component in this time.
    pub fn blocked(&self, from: SimTime, until: SimTime) -> Option<&Entry> {
        self.blocking(from, until).next()
    }

    /// All such entries, the latest first.
    pub fn blocking(&self, from: SimTime, until: SimTime) -> impl Iterator<Item = &Entry> {
        self.during(from, until).filter(|entry| {
            matches!(entry.effect, Effect::Blocked { .. } | Effect::PodRemoved(_) | Effect::Reconfigured)
        })
    }

    /// The time since which this member has run for `span`. The time for which it was frozen or its disk was stalled does not count.
    pub fn running_since(&self, name: &str, host: HostId, now: SimTime, span: Duration) -> SimTime {
        self.unpaused_since(now, span, |entry| (freezes(entry) || stalls_disk(entry)) && entry.effect.hits(name, host))
    }

    /// The time `span` before `now`, not counting the time of the entries that are pauses.
    fn unpaused_since(&self, now: SimTime, span: Duration, is_pause: impl Fn(&Entry) -> bool) -> SimTime {
        let mut pauses: Vec<&Entry> = self.during(SimTime::ZERO, now).filter(|entry| is_pause(entry)).collect();
        pauses.sort_by_key(|pause| std::cmp::Reverse(pause.until));

        let mut since = before(now, span);
        let mut counted_from = now;
        for pause in pauses {
            if pause.until >= since {
                since = before(since, pause.until.min(counted_from).since(pause.from));
                counted_from = counted_from.min(pause.from);
            }
        }
        since
    }

    /// Until when faults can keep this member from reading what `sender` sent at that time. A socket's data outlives its process.
    pub fn held_until(&self, sender: HostId, name: &str, host: HostId, sent: SimTime) -> SimTime {
        let holds = |entry: &&Entry| {
            if holds_segments(entry) || drops_segments(entry) {
                self.is_between(entry, sender, host)
            } else {
                freezes(entry) && entry.effect.hits(name, host)
            }
        };

        // TCP doubles its wait for a retransmission up to two minutes, so that wait is no longer than the outage before it.
        let release = |entry: &Entry| {
            let back_off = entry.until.since(entry.from.min(sent)).min(REACTION);
            if drops_segments(entry) { entry.until + back_off } else { entry.until }
        };

        // One fault can take over from another one.
        let mut until = sent;
        while let Some(later) = self.during(SimTime::ZERO, until).filter(holds).map(release).find(|end| *end > until) {
            until = later;
        }
        until
    }

    /// Whether a fault could fail a call to a disk of this host in this time. A stall only delays the call.
    pub fn fails_disk(&self, host: HostId, from: SimTime, until: SimTime) -> bool {
        self.during(from, until).any(|entry| {
            matches!(entry.effect, Effect::Blocked { layer: Layer::Disk, host: struck, .. } if struck == host)
                && !stalls_disk(entry)
        })
    }

    /// Whether this member has just thawed, and its disk failed at or during the freeze. It learns of a failed write only now.
    pub fn thaws_after_disk_fault(&self, name: &str, host: HostId, now: SimTime) -> bool {
        let since = self.unpaused_since(now, SHORT, |entry| freezes(entry) && entry.effect.hits(name, host));
        let has_thawed = since < before(now, SHORT);

        has_thawed && self.fails_disk(host, since, now)
    }

    /// The latest entry that destroyed or rolled back a journal in this time.
    pub fn journal_damage(&self, from: SimTime, until: SimTime) -> Option<&Entry> {
        self.during(from, until)
            .find(|entry| matches!(entry.effect, Effect::JournalDestroyed(_) | Effect::RolledBack(_)))
    }

    /// The rollbacks that no later restore of a newer snapshot undid, the latest first: position, entry, and the snapshot's time.
    pub fn rollbacks_in_force(&self) -> impl Iterator<Item = (usize, &Entry, SimTime)> {
        let mut state_of = SimTime::NEVER;
        self.entries.iter().enumerate().rev().filter_map(move |(position, entry)| match entry.effect {
            Effect::RolledBack(to) if entry.from < state_of => {
                state_of = to;
                Some((position, entry, to))
            }
            _ => None,
        })
    }

    /// Whether anything destroyed a copy of a block, rolled the journals back, or destroyed those of half of the `masters`.
    pub fn excuses_a_loss(&self, masters: usize) -> bool {
        let mut journals = BTreeSet::new();
        for entry in &self.entries {
            match &entry.effect {
                Effect::BlocksDestroyed(blocks) | Effect::BlocksStranded(blocks) if !blocks.is_empty() => return true,
                Effect::RolledBack(_) => return true,
                Effect::JournalDestroyed(master) => journals.insert(master),
                _ => continue,
            };
        }
        journals.len() * 2 >= masters
    }

    /// When the last controller back-off ends.
    pub fn backoff_end(&self) -> SimTime {
        let timers = self.entries.iter().filter(|entry| entry.effect == Effect::Backoff);
        timers.map(|entry| entry.until).max().unwrap_or_default()
    }
}

fn freezes(entry: &Entry) -> bool {
    entry.effect.layer() == Some(Layer::Scheduling)
}

/// What the fault of an entry does to links. An entry of another layer has none.
fn on_link(entry: &Entry) -> Option<OnLink> {
    let kind = entry.cause.step_kind().filter(|_| entry.effect.layer() == Some(Layer::Network))?;
    Some(kind.properties.link)
}

fn holds_segments(entry: &Entry) -> bool {
    on_link(entry) == Some(OnLink::Holds)
}

fn drops_segments(entry: &Entry) -> bool {
    matches!(on_link(entry), Some(OnLink::Cuts | OnLink::Degrades))
}

fn stalls_disk(entry: &Entry) -> bool {
    let kind = entry.cause.step_kind();
    entry.effect.layer() == Some(Layer::Disk) && kind.is_some_and(|kind| kind.properties.disk == OnDisk::Stalls)
}

/// The time `span` before `at`, or the start of the run.
pub(crate) fn before(at: SimTime, span: Duration) -> SimTime {
    SimTime::ZERO + at.elapsed().saturating_sub(span)
}

/// How long `store_fails` delays a slow answer.
pub(crate) const SLOW_STORE: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_freeze_defers_only_a_disk_fault_of_its_own_time_and_host() {
        use crate::oracle::testing::at;

        let is_deferred = |fault, disk_host, disk_fails, exits| {
            let blocked = |layer, host| Effect::Blocked { layer, member: "m".into(), host: HostId(host) };
            let mut ledger = FaultLedger::default();
            ledger.add(&Cause::fault(fault, fault), blocked(Layer::Disk, disk_host), at(disk_fails));

            let freeze = ledger.open(&Cause::fault("freeze", "freeze"), blocked(Layer::Scheduling, 1), at(10_000));
            ledger.entries[freeze].until = at(30_000);
            ledger.thaws_after_disk_fault("m", HostId(1), at(exits))
        };

        assert!(is_deferred("disk_full", 1, 10_000, 30_020));
        assert!(!is_deferred("disk_stall", 1, 10_000, 30_020));
        assert!(!is_deferred("disk_full", 2, 10_000, 30_020));
        assert!(!is_deferred("disk_full", 1, 5_000, 30_020));
        assert!(!is_deferred("disk_full", 1, 10_000, 35_000));
    }

    #[test]
    fn a_stall_defers_a_disk_error_and_causes_none() {
        use crate::oracle::testing::at;

        let explains_exit = |stalled_host, error_ms: Option<u64>| {
            let disk = |host| Effect::Blocked { layer: Layer::Disk, member: "m".into(), host: HostId(host) };
            let mut ledger = FaultLedger::default();
            if let Some(ms) = error_ms {
                ledger.add(&Cause::fault("disk_error", "disk_error m"), disk(1), at(ms));
            }
            let stall = ledger.open(&Cause::fault("disk_stall", "disk_stall m"), disk(stalled_host), at(50_000));
            ledger.entries[stall].until = at(100_000);

            let since = ledger.running_since("m", HostId(1), at(101_000), Duration::from_secs(30));
            ledger.fails_disk(HostId(1), since, at(101_000))
        };

        assert!(explains_exit(1, Some(49_000)));
        assert!(!explains_exit(1, None));
        assert!(!explains_exit(1, Some(10_000)));
        assert!(!explains_exit(2, Some(49_000)));
    }

    #[test]
    fn only_an_unbroken_series_of_faults_on_its_way_holds_a_message() {
        // Host 1 sends to the member `m` on host 2, at 10 s.
        let held_until = |faults: &[(&str, &str, HostId, u64, u64)]| {
            let mut ledger = FaultLedger::default();
            for &(kind, member, host, from, until) in faults {
                let layer = if kind == "freeze" { Layer::Scheduling } else { Layer::Network };
                let effect = Effect::Blocked { layer, member: member.into(), host };
                let entry = ledger.open(&Cause::fault(kind, kind), effect, SimTime::from_secs(from));
                ledger.entries[entry].until = SimTime::from_secs(until);
            }
            ledger.held_until(HostId(1), "m", HostId(2), SimTime::from_secs(10)).elapsed().as_secs()
        };
        let hold = ("hold", "w", HostId(1), 5, 20);

        assert_eq!(held_until(&[("freeze", "m", HostId(2), 5, 20)]), 20);
        assert_eq!(held_until(&[("partition", "m", HostId(2), 5, 20)]), 35);
        assert_eq!(held_until(&[("partition", "m", HostId(2), 5, 7)]), 10);
        assert_eq!(held_until(&[("degrade", "w", HostId(1), 5, 300)]), 420);
        assert_eq!(held_until(&[hold, ("freeze", "m", HostId(2), 15, 30)]), 30);
        assert_eq!(held_until(&[hold, ("freeze", "m", HostId(2), 21, 30)]), 20);
        assert_eq!(held_until(&[("freeze", "other", HostId(2), 5, 20)]), 10);
        assert_eq!(held_until(&[("hold", "other", HostId(3), 5, 20)]), 10);
        assert_eq!(held_until(&[("dns", "m", HostId(2), 5, 20)]), 10);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(256))]

        /// The model steps back one second at a time.
        #[test]
        fn frozen_time_is_not_running_time(freezes in prop::collection::vec((0u64..120, 1u64..50, any::<bool>()), 0..5)) {
            let at = |secs| SimTime::ZERO + Duration::from_secs(secs);
            let mut ledger = FaultLedger::default();
            for &(from, lasts, own) in &freezes {
                let member = if own { "m" } else { "other" }.into();
                let effect = Effect::Blocked { layer: Layer::Scheduling, member, host: HostId(1) };
                let entry = ledger.open(&Cause::fault("freeze", "freeze"), effect, at(from));
                ledger.entries[entry].until = at(from + lasts);
            }
            let runs = |second: &u64| !freezes.iter().any(|&(from, lasts, own)| own && (from..from + lasts).contains(second));
            let since = (0..100).rev().filter(runs).nth(30).map_or(0, |second| second + 1);
            prop_assert_eq!(ledger.running_since("m", HostId(1), at(100), Duration::from_secs(30)), at(since));
        }
    }
}
