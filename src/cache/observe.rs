//! What a running master tells of itself: plain facts that it keeps up to date, read from outside at any moment.
//!
//! An operator's metrics and a test harness read the same facts. They are one member's own view: who really leads is for
//! the reader to judge, from terms and logs of several members. Updating never waits.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};

use crate::base::lock;
use crate::wire::{OpId, TierUsage};

/// What a master logs when it applies a mount or its first state.
pub const MOUNTS_CHANGED: &str = "mount table changed";

/// A master logs this with the entry's index when a listing replaces a name, or adds one to a directory that was listed before.
#[doc(hidden)]
pub const STORE_CHANGE_LOADED: &str = "loaded a change of the under-store";

/// How many of the latest applied entries are kept.
pub(crate) const APPLIED_TAIL: usize = 64;

/// What a Raft member takes itself for.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// Recovers its journal, or Raft has stopped.
    #[default]
    Down,
    /// Replicates without a vote.
    Learner,
    /// Follows.
    Follower,
    /// Asks for votes.
    Candidate,
    /// Leads, or believes so.
    Leader,
}

/// Raft's name of an entry.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EntryId {
    /// Term of the leader that proposed it.
    pub term: u64,
    /// Place in the journal.
    pub index: u64,
}

/// An applied entry and the state's fingerprint right after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// Which entry.
    pub id: EntryId,
    /// Fingerprint of the whole state after it.
    pub state_hash: u128,
    /// The client's operation that it carried out; none if the operation was told what it had answered before.
    pub carried_out: Option<CarriedOut>,
}

/// An operation that an entry carried out, rather than recalled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CarriedOut {
    /// Which.
    pub op: OpId,
    /// Whether it changed the state: it was not refused.
    pub took_effect: bool,
}

/// One master's facts.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MasterFacts {
    /// Current term, as far as it is durable.
    pub term: u64,
    /// Whom it voted for in that term, itself included; none once it has heard of the term's leader.
    pub voted_for: Option<u64>,
    /// What it takes itself for.
    pub role: Role,
    /// The member it takes for the leader.
    pub leader: Option<u64>,
    /// The term in which it serves clients now: it led, confirmed it, and has not heard otherwise.
    pub serving: Option<u64>,
    /// Whether it refuses what depends on workers, while serving.
    pub safe_mode: bool,
    /// Whether it found its journal to be behind what the cluster acknowledged, and refuses to serve.
    pub outdated: bool,
    /// Whether it may vote: not while a wiped member catches up.
    pub may_vote: bool,
    /// Index of the last entry of its journal.
    pub last_log: Option<u64>,
    /// The last entry it knows to be committed.
    pub committed: Option<EntryId>,
    /// The last entry applied.
    pub applied: Option<EntryId>,
    /// Entries up to here are in its snapshot.
    pub snapshot: Option<EntryId>,
    /// Snapshots that it took over from a leader in this process's life.
    pub installed: u64,
    /// Entries up to here are purged from its journal.
    pub purged: Option<EntryId>,
    /// The latest applied entries, oldest first, at most [`APPLIED_TAIL`] of this process's life.
    pub tail: VecDeque<Applied>,
    /// Workers that heartbeat, as far as a leader knows.
    pub live_workers: usize,
    /// Bytes that these said they use.
    pub cached: u64,
    /// The name that its cluster got when it was formed; none before its first leader took office.
    pub cluster: Option<u64>,
    /// Paths of the mounts that it knows, in order.
    #[serde(skip)]
    pub mounts: Arc<[String]>,
}

/// The facts, shared between the master that updates them and whoever reads them.
#[derive(Debug, Default)]
pub struct Observer {
    facts: Mutex<MasterFacts>,
    events: Mutex<VecDeque<NamespaceEvent>>,
    quorum: Mutex<Quorum>,
    sizes: Mutex<Sizes>,
    served_outdated: Mutex<bool>,
}

/// How large a master's state is.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sizes {
    /// Files and directories.
    pub inodes: usize,
    /// Files on their way to an under-store.
    pub unpersisted: usize,
    /// Conflict copies that this process has stored.
    #[doc(hidden)]
    pub conflicts: u64,
    /// Files that count as stored, and that a leader has not found in their under-store.
    #[doc(hidden)]
    pub missing: usize,
}

/// What a running worker tells of itself.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkerFacts {
    /// Whether a leader answers its heartbeats.
    pub registered: bool,
    /// Space by level, as of its last heartbeat.
    pub tiers: Vec<TierUsage>,
}

/// Who votes, as a Raft master knows it.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Quorum {
    /// By the last committed change.
    pub committed: Voters,
    /// By the last change in its log.
    pub latest: Voters,
    /// The masters that it has refused to add for their protocol version.
    #[doc(hidden)]
    pub too_old: BTreeSet<u64>,
}

/// The voters that one journal entry names.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Voters {
    /// The entry; none before the group is formed.
    pub since: Option<EntryId>,
    /// Their IDs. During a change there are two sets, and a majority of each is needed.
    pub sets: Vec<BTreeSet<u64>>,
}

/// Events kept for a reader; older ones are dropped.
const EVENTS_KEPT: usize = 1024;
/// The paths in them.
const PATHS_KEPT: usize = 50_000;

/// A journal entry that changed the namespace and is no file operation of a client.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct NamespaceEvent {
    /// The ID of the cluster.
    pub cluster: Option<u64>,
    /// The entry.
    pub entry: EntryId,
    /// What it did.
    pub change: NamespaceChange,
}

/// What such an entry did.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum NamespaceChange {
    /// A new cluster took its first state, empty or from a backup.
    Bootstrapped,
    /// An under-store was mounted.
    Mounted {
        /// The mount point.
        path: String,
        /// The under-store's location.
        url: String,
        /// Whether changes below it are refused.
        read_only: bool,
    },
    /// The mount at this path was removed.
    Unmounted(String),
    /// The file at this path got a new inode, for another version in the under-store.
    Revalidated(String),
    /// The name at this path was dropped, because the under-store has something else there, or nothing.
    #[doc(hidden)]
    Dropped(String),
    /// Uploads note the versions that they replace from now on.
    #[doc(hidden)]
    UploadsGuarded,
    /// A directory of a writable mount was listed.
    #[doc(hidden)]
    Listed {
        /// Its path.
        dir: String,
        /// Whether it had been listed before.
        again: bool,
        /// The paths that are new, each with its length unless it is a directory.
        added: Vec<(String, Option<u64>)>,
    },
}

impl NamespaceChange {
    const fn paths(&self) -> usize {
        if let Self::Listed { added, .. } = self { added.len() } else { 1 }
    }
}

impl Observer {
    /// The facts now.
    pub fn facts(&self) -> MasterFacts {
        lock(&self.facts).clone()
    }

    /// Takes over the facts that a master in another process has sent.
    #[doc(hidden)]
    pub fn replace(&self, facts: MasterFacts) {
        *lock(&self.facts) = facts;
    }

    /// The master has found its journal to be an old one.
    pub(crate) fn refuse_outdated(&self) {
        self.update(|facts| {
            *lock(&self.served_outdated) |= facts.serving.take().is_some();
            facts.outdated = true;
        });
    }

    /// Whether such a refusal has ended a time of service since the last call. That time can lie between two looks at the facts.
    #[doc(hidden)]
    pub fn take_served_outdated(&self) -> bool {
        std::mem::take(&mut *lock(&self.served_outdated))
    }

    /// Looks at the facts without a copy. `look` must not call back.
    pub fn look<R>(&self, look: impl FnOnce(&MasterFacts) -> R) -> R {
        look(&lock(&self.facts))
    }

    /// How large the state is.
    pub fn sizes(&self) -> Sizes {
        *lock(&self.sizes)
    }

    pub(crate) fn count(&self, inodes: usize, unpersisted: usize) {
        let mut sizes = lock(&self.sizes);
        sizes.inodes = inodes;
        sizes.unpersisted = unpersisted;
    }

    pub(crate) fn count_missing(&self, files: usize) {
        lock(&self.sizes).missing = files;
    }

    pub(crate) fn count_conflict(&self) {
        lock(&self.sizes).conflicts += 1;
    }

    /// Looks at the quorum. `look` must not call back.
    pub fn look_at_quorum<R>(&self, look: impl FnOnce(&Quorum) -> R) -> R {
        look(&lock(&self.quorum))
    }

    pub(crate) fn update_quorum(&self, update: impl FnOnce(&mut Quorum)) {
        update(&mut lock(&self.quorum));
    }

    /// Takes the namespace events since the last call, oldest first.
    pub fn take_events(&self) -> VecDeque<NamespaceEvent> {
        std::mem::take(&mut lock(&self.events))
    }

    pub(crate) fn event(&self, event: NamespaceEvent) {
        let mut events = lock(&self.events);
        if events.len() == EVENTS_KEPT {
            events.pop_front();
        }
        // Nobody takes the events of a real master, and a listing can be large.
        if event.change.paths() > 1 && events.iter().map(|kept| kept.change.paths()).sum::<usize>() > PATHS_KEPT {
            events.retain(|kept| kept.change.paths() <= 1);
        }
        events.push_back(event);
    }

    pub(crate) fn update(&self, update: impl FnOnce(&mut MasterFacts)) {
        update(&mut lock(&self.facts));
    }

    pub(crate) fn applied(&self, applied: Applied) {
        let mut facts = lock(&self.facts);
        facts.applied = Some(applied.id);
        if facts.tail.len() == APPLIED_TAIL {
            facts.tail.pop_front();
        }
        facts.tail.push_back(applied);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_before_a_refusal_is_reported_once() {
        for serving in [None, Some(2)] {
            let observer = Observer::default();
            observer.update(|facts| facts.serving = serving);
            observer.refuse_outdated();
            observer.refuse_outdated();

            assert_eq!(observer.take_served_outdated(), serving.is_some());
            assert!(!observer.take_served_outdated());
        }
    }

    #[test]
    fn the_tail_keeps_the_latest_entries_in_order() {
        let observer = Observer::default();
        for index in 0..200 {
            observer.applied(Applied { id: EntryId { term: 1, index }, state_hash: index.into(), carried_out: None });
        }
        let facts = observer.facts();
        assert_eq!(facts.applied, Some(EntryId { term: 1, index: 199 }));
        assert_eq!(facts.tail.len(), APPLIED_TAIL);
        assert!(facts.tail.iter().map(|a| a.id.index).eq(200 - APPLIED_TAIL as u64..200));
    }
}
