//! Keeps entries of a later protocol version away from masters that cannot read them.
//!
//! The leader writes such entries once all members know the version. After that it must admit no older master, and the two decisions
//! must not overtake each other.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use futures_util::future::join_all;
use openraft::ReadPolicy;

use super::line::Line;
use super::wire::RaftProtocol;
use super::{NodeId, Peer, Raft, Replica};
use crate::base::lock;
use crate::observe::Observer;
use crate::old_release;
use crate::rt::time::Duration;
use crate::wire::rpc::Protocol;
use crate::wire::{FsError, FsResult};

/// How long a member has to tell its version. A client's request waits meanwhile.
const ASK_MEMBER: Duration = Duration::from_secs(1);
/// How long a master that wants to join has for that.
const ASK_APPLICANT: Duration = Duration::from_secs(5);

pub(super) struct Versions {
    id: NodeId,
    raft: Raft,
    replica: Replica,
    observer: Arc<Observer>,
    agreement: Mutex<Agreement>,
    /// The masters that have answered with version 1. Such a master logs a warning at each request that names its receiver.
    of_version_1: Mutex<BTreeSet<NodeId>>,
}

/// What this master has decided, and the journal may not show yet.
#[derive(Default)]
struct Agreement {
    /// The highest version that all members were found to speak.
    agreed: u16,
    /// Whether an older master is being admitted.
    is_admitting: bool,
    /// How many such admissions have ended.
    admissions: u64,
}

impl Agreement {
    /// Takes the members' answers to a question that was asked after so many admissions. Returns the version that may be used.
    fn agree(&mut self, answered: u16, admissions_before: u64) -> u16 {
        if self.is_admitting || self.admissions != admissions_before {
            // The new member may not have been asked.
            return RaftProtocol::VERSION;
        }

        self.agreed = self.agreed.max(answered);
        answered
    }
}

/// No later version is agreed on while this exists. The leader admits one master at a time.
pub(super) struct Admission<'a>(&'a Mutex<Agreement>);

impl<'a> Admission<'a> {
    /// Fails with the version that the applicant lacks.
    fn begin(agreement: &'a Mutex<Agreement>, spoken: u16, of_journal: u16) -> Result<Self, u16> {
        let mut decided = lock(agreement);
        let needed = decided.agreed.max(of_journal);
        if spoken < needed {
            return Err(needed);
        }

        decided.is_admitting = true;
        Ok(Self(agreement))
    }
}

impl Drop for Admission<'_> {
    fn drop(&mut self) {
        let mut decided = lock(self.0);
        decided.is_admitting = false;
        decided.admissions += 1;
    }
}

impl Versions {
    pub fn new(id: NodeId, raft: Raft, replica: Replica, observer: Arc<Observer>) -> Self {
        Self { id, raft, replica, observer, agreement: Mutex::default(), of_version_1: Mutex::default() }
    }

    /// The newest version that all members speak. One that does not answer counts as the oldest.
    pub async fn common(&self) -> u16 {
        let admissions_before = lock(&self.agreement).admissions;

        let mut answered = old_release::version();
        for spoken in self.ask_members().await {
            answered = answered.min(spoken.unwrap_or(RaftProtocol::VERSION));
        }
        lock(&self.agreement).agree(answered, admissions_before)
    }

    /// What each other member answers. Learners count too: they apply the same entries.
    pub async fn ask_members(&self) -> Vec<Option<u16>> {
        // Raft's metrics may lag behind an admission that has just ended.
        let members = self.raft.with_raft_state(|state| state.membership_state.effective().membership().clone());
        let Ok(members) = members.await else { return vec![None] };

        let others = members.nodes().filter(|(id, _)| **id != self.id);
        let questions: Vec<_> = others.map(|(id, peer)| self.ask(*id, peer, ASK_MEMBER)).collect();
        join_all(questions).await
    }

    async fn ask(&self, id: NodeId, peer: &Peer, within: Duration) -> Option<u16> {
        let line = Line::new(id, peer);

        let spoke_version_1 = lock(&self.of_version_1).contains(&id);
        if spoke_version_1 && line.greet(within).await? == 1 {
            return Some(1);
        }

        let spoken = line.version(within).await?;
        if spoken == 1 {
            lock(&self.of_version_1).insert(id);
        }
        Some(spoken)
    }

    /// Refuses a master that could not read the journal. Keep the result until the master is a member.
    pub async fn admit(&self, id: NodeId, peer: &Peer) -> FsResult<Option<Admission<'_>>> {
        let address = &peer.journal;
        let Some(spoken) = self.ask(id, peer, ASK_APPLICANT).await else {
            return Err(FsError::Unavailable(format!("<{address}> does not tell its protocol version")));
        };
        if spoken >= old_release::version() {
            return Ok(None);
        }

        // A new leader may not have applied its predecessor's upgrade yet.
        let applied = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
        applied.map_err(|error| FsError::Unavailable(error.to_string()))?;

        let of_journal = self.replica.read(|state, _| state.protocol_version());
        Admission::begin(&self.agreement, spoken, of_journal).map(Some).map_err(|needed| {
            self.observer.update_quorum(|quorum| quorum.too_old.extend([id]));
            FsError::Invalid(format!(
                "<{address}> speaks protocol version {spoken}, and the quorum needs version {needed}; upgrade that master"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agreed_version_binds_before_the_journal_shows_it() {
        let agreement = Mutex::new(Agreement::default());
        assert_eq!(Admission::begin(&agreement, 1, 2).err(), Some(2));

        assert_eq!(lock(&agreement).agree(3, 0), 3);
        assert_eq!(Admission::begin(&agreement, 2, 2).err(), Some(3));
        assert!(Admission::begin(&agreement, 3, 2).is_ok());
    }

    #[test]
    fn answers_that_overlap_an_admission_do_not_count() {
        let agreement = Mutex::new(Agreement::default());
        let admission = Admission::begin(&agreement, 2, 2).unwrap();
        assert_eq!(lock(&agreement).agree(4, 0), 1);

        drop(admission);
        assert_eq!(lock(&agreement).agree(4, 0), 1);
        assert_eq!(lock(&agreement).agree(4, 1), 4);
    }
}
