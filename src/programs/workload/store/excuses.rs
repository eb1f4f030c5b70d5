//! Decides whether a setting allows the loss of one change.
//!
//! A setting excuses nothing by itself. Its event must have hit a member that the change depended on, before the change was safe.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::__private::steps::{OnDisk, OnProcess, Properties};
use stormglass_lab::__private::{PastFault, Restore, StepKind};
use stormglass_lab::base::SimTime;

use super::exchanges::Exchanges;
use super::failovers::Failover;
use super::members::{Event, Happening};
use super::model::Change;
use super::promise::{Allowance, Promise, Trigger};

/// A replica that is connected has a write after this time.
const REPLICATION_LAG: Duration = Duration::from_secs(3);
/// After a fault, a replica may need so long to notice a dead link. It is the default timeout of Redis, PostgreSQL and MySQL.
const RECONNECTION: Duration = Duration::from_secs(60);
/// A server that `slow_cpu` hits gets so much more time to sync.
const SLOWNESS: Duration = Duration::from_secs(2);
/// A change of a role may be seen so much later, since a question for that role can time out.
pub const UNSEEN: Duration = Duration::from_secs(5);

/// What a kind of fault can do to the data of the host that it hits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Harm {
    /// The disk loses what was not synced when the fault began.
    DropsUnsynced,
    /// Calls to the disk fail. The disk keeps what it has taken before, unless a sync fails.
    FailsDiskCalls,
    /// The server cannot sync meanwhile.
    DelaysSyncs,
    /// The server takes longer for everything.
    SlowsDown,
    /// It may delay the replication between members, as each of the others may.
    Other,
    /// No server notices it.
    Nothing,
}

fn harm_of(kind: &str) -> Harm {
    let Some(Properties { process, disk, .. }) = StepKind::of_any_form(kind).map(|kind| &kind.properties) else {
        return Harm::Other;
    };

    match (disk, process) {
        (OnDisk::DropsUnsynced, _) => Harm::DropsUnsynced,
        (OnDisk::FailsCalls | OnDisk::Fills | OnDisk::MakesReadOnly, _) => Harm::FailsDiskCalls,
        (OnDisk::TakesSnapshot, _) => Harm::Nothing,
        (OnDisk::DamagesFile | OnDisk::Restores, _) => Harm::Other,
        (OnDisk::Stalls, _) => Harm::DelaysSyncs,
        (OnDisk::Nothing, OnProcess::Slows) => Harm::SlowsDown,
        (OnDisk::Nothing, OnProcess::Nothing | OnProcess::KillsOne) => Harm::Other,
        (OnDisk::Nothing, OnProcess::Pauses | OnProcess::StopsInOrder | OnProcess::Kills | OnProcess::CutsPower) => {
            Harm::DelaysSyncs
        }
    }
}

/// All that has happened to the members of a workload.
#[derive(Default)]
pub struct Past {
    pub events: Vec<Event>,
    pub failovers: Vec<Failover>,
    pub faults: Vec<PastFault>,
    /// The hosts of the workloads' clients. No data passes through them on its way between members.
    pub clients: Vec<String>,
    pub restores: Vec<Restore>,
    /// By member.
    pub promises: BTreeMap<String, Promise>,
    /// Whether each member takes writes, so that any of them may have held a change.
    pub has_peers: bool,
    pub has_shards: bool,
    /// Every member was seen to have the changes before this time.
    pub replicated_until: SimTime,
    /// The databases in which an HTTP service may keep its data. What they may lose, that service may lose too.
    pub databases: Vec<Database>,
    /// Tells which of them a change can have reached.
    pub exchanges: Rc<RefCell<Exchanges>>,
}

/// All that has happened to a database, for the workload of a service in front of it.
pub struct Database {
    /// The members that have taken writes at some time.
    pub primaries: Vec<String>,
    pub past: Past,
}

/// A read that has missed a change.
#[derive(Clone, Copy)]
pub struct Read {
    pub ended: SimTime,
    /// Whether it has found the key, with an earlier value.
    pub has_found_key: bool,
}

/// An event in which a member has lost its memory or its unsynced data.
struct Loss {
    trigger: Trigger,
    /// It has spared the changes that were safe by this time.
    from: SimTime,
    /// It has spared the changes that began after this time.
    until: SimTime,
    /// No read before this time can show it.
    shows_at: SimTime,
}

impl Loss {
    const fn at(trigger: Trigger, at: SimTime, shows_at: SimTime) -> Self {
        Self { trigger, from: at, until: at, shows_at }
    }
}

/// Why a change may be missing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    Restore,
    /// The setting of a member that has held the change.
    Setting {
        allowance: Allowance,
        holder: String,
    },
}

fn hits(fault: &PastFault, member: &str) -> bool {
    fault.text.split(' ').nth(1) == Some(member)
}

fn overlaps(fault: &PastFault, from: SimTime, until: SimTime) -> bool {
    fault.from <= until && from <= fault.until
}

/// Whether there is a stretch of this length between the two times that none of the periods touches.
fn has_calm(from: SimTime, until: SimTime, length: Duration, mut periods: Vec<[SimTime; 2]>) -> bool {
    periods.sort_unstable();

    let mut calm_since = from;
    for [began, ended] in periods {
        if began >= calm_since + length {
            break;
        }
        calm_since = calm_since.max(ended);
    }
    calm_since + length <= until
}

impl Past {
    pub fn excuse(&self, change: &Change, read: Read) -> Option<Excuse> {
        for restore in self.restores.iter().filter(|restore| self.has_held(&restore.target, change)) {
            if restore.at <= read.ended && restore.may_undo(change.began, change.acknowledged) {
                return Some(Excuse::Restore);
            }
        }

        for (member, promise) in self.promises.iter().filter(|(member, _)| self.has_held(member, change)) {
            let applies = |allowance: &&Allowance| match allowance.trigger {
                Trigger::Failover => *member == change.member && self.has_failover_taken(change, read),
                Trigger::FailoverAfterFallback => {
                    let mut fallbacks = self.events_of(member, Happening::FellBack);
                    let is_unconfirmed = fallbacks.any(|event| event.at == change.acknowledged);
                    *member == change.member && is_unconfirmed && self.has_failover_taken(change, read)
                }
                Trigger::FailoverAfterRestart => self.has_successor_lost(change, allowance, Trigger::Stop, read),
                Trigger::FailoverAfterPowerLoss => self.has_successor_lost(change, allowance, Trigger::PowerLoss, read),
                Trigger::Eviction => self.has_eviction_taken(change, member, read),
                Trigger::PowerLoss if self.has_disk_refused(change, member) => true,
                Trigger::Stop | Trigger::Crash | Trigger::PowerLoss => {
                    self.has_loss_taken(change, member, allowance, read)
                }
            };
            if let Some(allowance) = promise.allowances.iter().find(applies) {
                return Some(Excuse::Setting { allowance: allowance.clone(), holder: member.clone() });
            }
        }

        for Database { primaries, past } in &self.databases {
            for member in primaries {
                let excuse = past.excuse(&Change { member: member.clone(), ..change.clone() }, read);
                if excuse.is_some() && self.exchanges.borrow().may_have_reached(member, change) {
                    return excuse;
                }
            }
        }
        None
    }

    /// What a replica loses makes no difference, unless it becomes the primary.
    fn has_held(&self, member: &str, change: &Change) -> bool {
        let has_taken_over = || self.events_of(member, Happening::Promoted).any(|event| event.at >= change.began);
        self.has_peers || member == change.member || self.deposition_after(change).is_some() && has_taken_over()
    }

    fn events_of(&self, member: &str, what: Happening) -> impl Iterator<Item = &Event> {
        self.events.iter().filter(move |event| event.member == member && event.what == what)
    }

    fn faults_on(&self, member: &str, harm: Harm) -> impl Iterator<Item = &PastFault> {
        self.faults.iter().filter(move |fault| harm_of(fault.kind) == harm && hits(fault, member))
    }

    /// An eviction takes a whole key, and only one that exists already.
    fn has_eviction_taken(&self, change: &Change, member: &str, read: Read) -> bool {
        let mut evictions = self.events_of(member, Happening::Evicted);
        !read.has_found_key && evictions.any(|event| change.began <= event.at && event.earliest <= read.ended)
    }

    /// Whether the member has handled the change while its disk was full, read-only or failing.
    fn has_disk_refused(&self, change: &Change, member: &str) -> bool {
        let mut faults = self.faults_on(member, Harm::FailsDiskCalls);
        faults.any(|fault| fault.from <= change.acknowledged && change.began <= fault.until)
    }

    /// The ends of a member's processes. A stop cannot save anything on a disk that refuses it, so it is a crash then.
    fn ends_of(&self, member: &str) -> Vec<Loss> {
        let mut ends = Vec::new();

        for event in self.events.iter().filter(|event| event.member == member) {
            let Happening::Ended(mut trigger) = event.what else { continue };
            if self.faults_on(member, Harm::FailsDiskCalls).any(|fault| overlaps(fault, event.earliest, event.at)) {
                trigger = trigger.max(Trigger::Crash);
            }
            ends.push(Loss::at(trigger, event.at, event.earliest));
        }
        ends
    }

    fn losses_of(&self, member: &str) -> Vec<Loss> {
        let mut losses = self.ends_of(member);

        for fault in self.faults_on(member, Harm::DropsUnsynced) {
            losses.push(Loss::at(Trigger::PowerLoss, fault.from, fault.from));
        }
        for fault in self.faults_on(member, Harm::FailsDiskCalls) {
            if self.events_of(member, Happening::SyncFailed).any(|event| overlaps(fault, event.earliest, event.at)) {
                losses.push(Loss { until: fault.until, ..Loss::at(Trigger::PowerLoss, fault.from, fault.from) });
            }
        }

        // A snapshot has only what a power loss would have left.
        for restore in self.restores.iter().filter(|restore| restore.target == member) {
            losses.push(Loss::at(Trigger::PowerLoss, restore.snapshot, restore.at));
        }
        losses
    }

    fn has_loss_taken(&self, change: &Change, member: &str, allowance: &Allowance, read: Read) -> bool {
        self.losses_of(member).iter().any(|loss| {
            let is_in_time = change.began <= loss.until && loss.shows_at <= read.ended;
            loss.trigger >= allowance.trigger && is_in_time && !self.is_safe_by(loss.from, change, member, allowance)
        })
    }

    /// Whether the member must have put the change out of the reach of the allowance's event by this time.
    fn is_safe_by(&self, time: SimTime, change: &Change, member: &str, allowance: &Allowance) -> bool {
        // What only a crash may take is written out by a snapshot, and by an orderly stop.
        if allowance.trigger == Trigger::Crash {
            let mut saves = Vec::from_iter(self.events_of(member, Happening::Saved).map(|event| event.at));
            saves.extend(self.ends_of(member).iter().filter(|end| end.trigger == Trigger::Stop).map(|end| end.from));

            if saves.iter().any(|at| (change.acknowledged..time).contains(at)) {
                return true;
            }
        }

        let Some(mut window) = allowance.window else { return false };
        if self.faults_on(member, Harm::SlowsDown).any(|fault| overlaps(fault, change.acknowledged, time)) {
            window += SLOWNESS;
        }

        let delays = self.faults_on(member, Harm::DelaysSyncs).chain(self.faults_on(member, Harm::FailsDiskCalls));
        has_calm(change.acknowledged, time, window, delays.map(|fault| [fault.from, fault.until]).collect())
    }

    /// The next event that shows that the member which has acknowledged the change is deposed.
    fn deposition_after(&self, change: &Change) -> Option<&Event> {
        let deposes = |event: &&Event| match event.what {
            Happening::Demoted => event.member == change.member,
            Happening::Promoted => event.member != change.member && !self.has_shards,
            Happening::Ended(_)
            | Happening::Saved
            | Happening::Evicted
            | Happening::SyncFailed
            | Happening::FellBack => false,
        };
        self.events.iter().filter(|event| event.at >= change.began).find(deposes)
    }

    /// Whether a replica has lost the change by this trigger, and has then become the primary.
    fn has_successor_lost(&self, change: &Change, allowance: &Allowance, trigger: Trigger, read: Read) -> bool {
        let on_replica = Allowance { trigger, ..allowance.clone() };
        let has_lost = |event: &Event| {
            let is_successor = event.what == Happening::Promoted && event.member != change.member;
            is_successor && self.has_loss_taken(change, &event.member, &on_replica, Read { ended: event.at, ..read })
        };
        self.has_failover_taken(change, read) && self.events.iter().any(has_lost)
    }

    fn has_failover_taken(&self, change: &Change, read: Read) -> bool {
        let seen_at = if self.has_peers {
            let next = self.failovers.iter().filter(|failover| change.began <= failover.deposed_at);
            next.map(|failover| failover.seen_at).min()
        } else {
            self.deposition_after(change).map(|event| event.at)
        };
        let Some(seen_at) = seen_at else { return false };

        let has_begun = self.failovers.iter().any(|failover| failover.earliest <= read.ended);
        let is_replicated = change.began < self.replicated_until
            || has_calm(change.acknowledged, seen_at, REPLICATION_LAG, self.delays_of_replication());
        has_begun && !is_replicated
    }

    fn delays_of_replication(&self) -> Vec<[SimTime; 2]> {
        let mut delays = Vec::new();

        for fault in self.faults.iter().filter(|fault| harm_of(fault.kind) != Harm::Nothing) {
            let is_on_client = fault.text.split(' ').any(|word| self.clients.iter().any(|client| client == word));
            if !is_on_client {
                delays.push([fault.from, fault.until + RECONNECTION]);
            }
        }
        for failover in &self.failovers {
            let began = SimTime::ZERO + failover.seen_at.elapsed().saturating_sub(UNSEEN);
            delays.push([began, failover.deposed_at + RECONNECTION]);
        }
        delays
    }
}

#[cfg(test)]
mod tests;
