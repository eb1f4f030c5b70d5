//! Two duties that openraft leaves to its user: a leader steps down without a majority, and keeps the log that a follower needs.

use openraft::raft::VoteRequest;
use openraft::{RaftMetrics, ServerState};

use super::types::Vote;
use super::{NodeId, Raft, TypeConfig};
use crate::base::planted::{Bug, Defect, planted};
use crate::rt::time::{Duration, Instant};
use crate::stack::master::config::MasterConfig;

/// The most entries behind a snapshot that are kept for a follower, so that one that never catches up cannot fill the disk.
const HELD_MAX: u64 = 10_000;

pub(super) enum Duty {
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
}

impl Upkeep {
    pub fn new(config: &MasterConfig) -> Self {
        Self { silence: config.raft.election_max, keep_entries: config.raft.keep_entries, leads: None, purged: None }
    }

    pub fn due(&mut self, now: &RaftMetrics<TypeConfig>) -> Option<Duty> {
        if self.lost_majority(now) {
            self.leads = None;
            let others = now.membership_config.voter_ids().filter(|id| *id != now.id);
            let furthest = others.max_by_key(|id| now.replication.as_ref().and_then(|all| *all.get(id)?))?;
            return Some(Duty::StepDown(now.current_term, furthest));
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
            && !Defect::LeaderStays.is_planted()
            && !planted(Bug::ReadsUnconfirmed)
    }

    /// A follower that installs a snapshot needs the entries after it. Without them it would need one snapshot after another.
    fn purgeable(&self, now: &RaftMetrics<TypeConfig>) -> Option<u64> {
        let covered = now.snapshot?.index.checked_sub(self.keep_entries)?;
        let answers = |id| {
            let heard = now.heartbeat.as_ref().and_then(|all| *all.get(id)?);
            heard.is_some_and(|at| openraft::Instant::elapsed(&*at) <= self.silence)
        };
        let followers = now.replication.iter().flatten().filter(|(id, _)| answers(*id));
        let slowest = followers.map(|(_, matched)| matched.map_or(0, |entry| entry.index)).min();
        Some(slowest.unwrap_or(covered).clamp(covered.saturating_sub(HELD_MAX), covered))
    }
}

impl Duty {
    pub async fn carry_out(self, raft: &Raft) {
        match self {
            Self::Purge(index) => drop(raft.trigger().purge_log(index).await),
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
