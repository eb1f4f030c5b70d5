//! Duties that openraft leaves to its user: a leader steps down without a majority or a readable log, and keeps the log that a follower needs.

use openraft::raft::VoteRequest;
use openraft::{RaftMetrics, ServerState};
use stormglass_planted::Bug;

use super::types::Vote;
use super::{NodeId, Raft, TypeConfig};
use crate::master::config::MasterConfig;
use crate::rt::time::{Duration, Instant};

/// The most entries behind a snapshot that are kept for a follower, so that one that never catches up cannot fill the disk.
const HELD_MAX: u64 = 10_000;

/// A read that is seen so often is stuck; that is about 2 s. A count leaves out the time for which the process was frozen.
const STUCK_LOOKS: u32 = 20;

/// A read of the disk during which nothing was applied.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Standstill {
    reading_since: Instant,
    applied: Option<u64>,
}

pub(super) enum Duty {
    /// Stops the heartbeats, and asks that master to lead.
    HandOver(NodeId),
    /// Ends the leadership of this term, in favour of that master.
    StepDown(u64, NodeId),
    /// Removes the log up to this index.
    Purge(u64),
}

pub(super) struct Upkeep {
    silence: Duration,
    keep_entries: u64,
    /// The term that this master leads, and since when.
    leads: Option<(u64, Instant)>,
    purged: Option<u64>,
    standstill: Option<Standstill>,
    /// How often in a row it was seen.
    standstill_looks: u32,
}

impl Upkeep {
    pub fn new(config: &MasterConfig) -> Self {
        Self {
            silence: config.raft.election_max,
            keep_entries: config.raft.keep_entries,
            leads: None,
            purged: None,
            standstill: None,
            standstill_looks: 0,
        }
    }

    /// `reading_since` is when the oldest unfinished read of the log or of a snapshot began.
    pub fn due(&mut self, now: &RaftMetrics<TypeConfig>, reading_since: Option<Instant>) -> Option<Duty> {
        if self.lost_majority(now) {
            self.leads = None;
            return Some(Duty::StepDown(now.current_term, furthest(now, other_voters(now))?));
        }
        if self.is_stuck(now, reading_since)
            && let Some(since) = reading_since
            && let Some(successor) = successor(now, |id| answered_within(now, *id, since.elapsed()))
        {
            // The request is repeated after as many looks, if this master still leads.
            self.standstill = None;
            return Some(Duty::HandOver(successor));
        }
        let index = self.purgeable(now).filter(|index| Some(*index) > self.purged)?;
        self.purged = Some(index);
        Some(Duty::Purge(index))
    }

    /// Such a leader's messages keep the followers that it reaches from voting for another.
    fn lost_majority(&mut self, now: &RaftMetrics<TypeConfig>) -> bool {
        if now.state != ServerState::Leader {
            return false;
        }
        self.leads.take_if(|(term, _)| *term != now.current_term);
        let (_, since) = *self.leads.get_or_insert_with(|| (now.current_term, Instant::now()));
        now.last_quorum_acked.is_none_or(|at| openraft::Instant::elapsed(&*at) > self.silence)
            && since.elapsed() > self.silence
            && now.membership_config.voter_ids().count() > 1
            && !Bug::LeaderStays.is_planted()
            && !Bug::ReadsUnconfirmed.is_planted()
    }

    /// A leader that cannot read the entries that its followers lack commits nothing, but its heartbeats prevent an election.
    fn is_stuck(&mut self, now: &RaftMetrics<TypeConfig>, reading_since: Option<Instant>) -> bool {
        let applied = now.last_applied.map(|entry| entry.index);
        let has_work = now.state == ServerState::Leader && now.last_log_index > applied;
        let standstill = reading_since.filter(|_| has_work).map(|reading_since| Standstill { reading_since, applied });

        if standstill.is_some() && standstill == self.standstill {
            self.standstill_looks = self.standstill_looks.saturating_add(1);
        } else {
            self.standstill = standstill;
            self.standstill_looks = 0;
        }
        self.standstill_looks >= STUCK_LOOKS
    }

    /// A follower that installs a snapshot needs the entries after it. Without them it would need one snapshot after another.
    fn purgeable(&self, now: &RaftMetrics<TypeConfig>) -> Option<u64> {
        let covered = now.snapshot?.index.checked_sub(self.keep_entries)?;
        let followers = now.replication.iter().flatten().filter(|(id, _)| answered_within(now, **id, self.silence));
        let slowest = followers.map(|(_, matched)| matched.map_or(0, |entry| entry.index)).min();
        Some(slowest.unwrap_or(covered).clamp(covered.saturating_sub(HELD_MAX), covered))
    }
}

fn other_voters(now: &RaftMetrics<TypeConfig>) -> impl Iterator<Item = NodeId> {
    now.membership_config.voter_ids().filter(|id| *id != now.id)
}

fn answered_within(now: &RaftMetrics<TypeConfig>, follower: NodeId, span: Duration) -> bool {
    let heard = now.heartbeat.as_ref().and_then(|all| *all.get(&follower)?);
    heard.is_some_and(|at| openraft::Instant::elapsed(&*at) <= span)
}

/// The one with the longest log.
fn furthest(now: &RaftMetrics<TypeConfig>, voters: impl Iterator<Item = NodeId>) -> Option<NodeId> {
    voters.max_by_key(|id| now.replication.as_ref().and_then(|all| *all.get(id)?))
}

/// A voter that can take over. The voters that have answered must be a majority without this leader, because a transfer is final.
fn successor(now: &RaftMetrics<TypeConfig>, has_answered: impl Fn(&NodeId) -> bool + Copy) -> Option<NodeId> {
    if other_voters(now).filter(has_answered).count() * 2 <= now.membership_config.voter_ids().count() {
        return None;
    }
    furthest(now, other_voters(now).filter(has_answered))
}

impl Duty {
    pub async fn carry_out(self, raft: &Raft) {
        match self {
            Self::Purge(index) => drop(raft.trigger().purge_log(index).await),
            Self::HandOver(successor) => {
                tracing::warn!(successor, "the disk of the journal does not answer: handing over");
                let _stopped = raft.trigger().transfer_leader(successor).await;
            }
            Self::StepDown(term, successor) => {
                tracing::warn!(term, "no answer from a majority: stepping down");
                // openraft has no call for this. A vote for another master in the next term ends the leadership, unless a majority has answered
                // meanwhile. That master must still ask for the vote, and its log is compared then.
                if let Ok(last) = raft.with_raft_state(|state| state.log_ids.last().copied()).await {
                    let _stopped = raft.vote(VoteRequest::new(Vote::new(term + 1, successor), last)).await;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use openraft::{Membership, StoredMembership};

    use super::*;

    /// The successor of master 1.
    fn successor_among(voters: NodeId, answering: &[NodeId]) -> Option<NodeId> {
        let membership = Membership::new_with_defaults(vec![(1..=voters).collect()], []);
        let mut metrics = RaftMetrics::<TypeConfig>::new_initial(1);
        metrics.membership_config = Arc::new(StoredMembership::new(None, membership));

        successor(&metrics, |id| answering.contains(id))
    }

    #[test]
    fn a_leader_hands_over_only_if_the_others_are_a_majority() {
        assert!(matches!(successor_among(3, &[2, 3]), Some(2 | 3)));
        assert!(matches!(successor_among(5, &[2, 3, 4]), Some(2..=4)));

        assert_eq!(successor_among(2, &[1, 2]), None);
        assert_eq!(successor_among(3, &[1, 2]), None);
        assert_eq!(successor_among(4, &[2, 3]), None);
        assert_eq!(successor_among(3, &[2, 4]), None, "master 4 has no vote");
    }
}
