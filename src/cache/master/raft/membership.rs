//! Changes of the quorum, by joint consensus: the leader removes a master on request, and adds one that announces itself.
//!
//! A new master is a learner until it has the log. A change that a leader left half done is finished by the next one.
//! Limit: a quorum keeps at least two masters, and a lone master takes in no other.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{ChangeMembers, RaftMetrics};
use stormglass_planted::Bug;

use super::types::{Membership, Raft, TypeConfig};
use super::versions::Versions;
use super::{NodeId, Peer};
use crate::rt::time::{Duration, timeout};
use crate::wire::{FsError, FsResult};

/// How long the leader works on one applicant before it turns to the next. The applicant asks again.
const ADMIT_WITHIN: Duration = Duration::from_secs(30);

/// The latest membership in this master's log, committed or not.
pub(super) fn latest(raft: &Raft) -> Membership {
    raft.metrics().borrow().membership_config.membership().clone()
}

/// The masters that vote, in either half of a change.
pub(super) fn voters(membership: &Membership) -> BTreeMap<NodeId, Peer> {
    membership.voter_ids().filter_map(|id| Some((id, membership.get_node(&id)?.clone()))).collect()
}

/// Removes a voter or a learner; nothing if `id` is neither.
pub(super) async fn remove(raft: &Raft, id: NodeId) -> FsResult<()> {
    finish(raft).await?;
    let (members, ids) = (latest(raft), BTreeSet::from([id]));
    let voters = voters(&members);
    if !voters.contains_key(&id) {
        return if members.get_node(&id).is_some() {
            change(raft, ChangeMembers::RemoveNodes(ids)).await
        } else {
            // An earlier attempt may only have appended the removal.
            require_committed(raft)
        };
    }
    if voters.len() <= 2 {
        return Err(FsError::Invalid("a quorum keeps at least two masters".into()));
    }
    let removal = change(raft, ChangeMembers::RemoveVoters(ids));
    if Bug::RemoveUnconfirmed.is_planted() {
        return timeout(Duration::from_micros(100), removal).await.unwrap_or(Ok(()));
    }
    removal.await?;
    tracing::info!(id, "removed a master from the quorum");
    Ok(())
}

fn require_committed(raft: &Raft) -> FsResult<()> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow();
    if metrics.committed_membership_config.log_id() == metrics.membership_config.log_id() {
        Ok(())
    } else {
        Err(FsError::Unavailable("a change of the quorum is not committed yet".into()))
    }
}

/// The leader's work between requests: finishes a change, and adds the masters that asked.
pub(super) async fn lead(raft: &Raft, versions: &Versions, applicants: BTreeMap<NodeId, Peer>) {
    if !matches!(timeout(ADMIT_WITHIN, finish(raft)).await, Ok(Ok(()))) {
        return;
    }
    for (id, peer) in applicants {
        if let Ok(Err(error)) = timeout(ADMIT_WITHIN, admit(raft, versions, id, peer)).await {
            tracing::warn!(id, %error, "cannot add a master to the quorum");
        }
    }
}

async fn finish(raft: &Raft) -> FsResult<()> {
    if latest(raft).get_joint_config().len() < 2 {
        return Ok(());
    }
    change(raft, ChangeMembers::AddVoterIds(BTreeSet::new())).await
}

async fn admit(raft: &Raft, versions: &Versions, id: NodeId, peer: Peer) -> FsResult<()> {
    let (members, ids) = (latest(raft), BTreeSet::from([id]));
    // Otherwise one process could cast two votes, or two processes one.
    let taken = voters(&members).into_iter().find(|(other, known)| *other == id || known.journal == peer.journal);
    match taken {
        Some(same) if same == (id, peer.clone()) => return Ok(()),
        Some((_, known)) => {
            let (new, old) = (peer.journal, known.journal);
            return Err(FsError::Invalid(format!("<{new}> takes the place of <{old}>; run `quorum remove` for that")));
        }
        None => {}
    }
    if members.get_node(&id).is_some_and(|known| *known != peer) {
        change(raft, ChangeMembers::RemoveNodes(ids.clone())).await?;
    }
    if latest(raft).get_node(&id).is_none() {
        let _admission = versions.admit(id, &peer).await?;
        change(raft, ChangeMembers::AddNodes([(id, peer)].into())).await?;
    }
    if Bug::LearnerNotPromoted.is_planted() {
        return Ok(());
    }
    let mut metrics = raft.metrics();
    let needed = metrics.borrow().last_log_index;
    let has_log = |now: &RaftMetrics<TypeConfig>| {
        // Without replication this master no longer leads, and the change below says so.
        now.replication.as_ref().is_none_or(|all| all.get(&id).copied().flatten().map(|has| has.index) >= needed)
    };
    let _stopped = metrics.wait_for(has_log).await.map(drop);
    change(raft, ChangeMembers::AddVoterIds(ids)).await?;
    tracing::info!(id, "added a master to the quorum");
    Ok(())
}

async fn change(raft: &Raft, change: ChangeMembers<NodeId, Peer>) -> FsResult<()> {
    raft.change_membership(change, false).await.map(drop).map_err(|error| FsError::Unavailable(error.to_string()))
}
