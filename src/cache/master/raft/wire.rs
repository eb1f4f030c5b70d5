//! What masters say to each other on their journal ports.

use serde::{Deserialize, Serialize};

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, VoteRequest, VoteResponse,
};

use super::types::{LogId, Membership, SnapshotMeta, TypeConfig, Vote};
use super::{NodeId, Peer};
use crate::wire::rpc::Protocol;

/// Masters to masters.
#[derive(Debug, Clone, Copy)]
pub struct RaftProtocol;

impl Protocol for RaftProtocol {
    const NAME: &'static str = "raft";
    const VERSION: u16 = 1;
    const NEWEST: u16 = 5;
    const SERVERS_ONLY: bool = true;
    type Request = RaftRequest;
    type Response = RaftReply;
}

/// A request to another master.
#[derive(Debug, Serialize, Deserialize)]
pub enum RaftRequest {
    /// Entries, or none as a heartbeat.
    Append(AppendEntriesRequest<TypeConfig>),
    /// Asks for a vote.
    Vote(Candidacy),
    /// Asks whether a vote would be given.
    PreVote(Candidacy),
    /// A snapshot follows, or goes on where an equal one stopped.
    SnapshotBegin {
        /// The sending leader's.
        vote: Vote,
        /// What it covers.
        meta: SnapshotMeta,
        /// Bytes.
        length: u64,
        /// CRC-32C of all bytes.
        crc: u32,
    },
    /// The next bytes of the snapshot.
    SnapshotChunk {
        /// How many were sent before.
        offset: u64,
        /// The bytes.
        #[serde(with = "crate::wire::raw")]
        data: Vec<u8>,
    },
    /// All bytes are sent: install it.
    SnapshotEnd {
        /// The sending leader's.
        vote: Vote,
    },
    /// The leader hands over.
    Transfer {
        /// The leader's vote.
        from: Vote,
        /// Who shall lead.
        to: NodeId,
        /// The leader's last entry.
        last: Option<LogId>,
    },
    /// How far the other is.
    Status,
    /// Announces a master, which the leader adds to the quorum if it is not in it. Any master answers.
    Join(NodeId, Peer),
}

/// The answer of another master.
#[derive(Debug, Serialize, Deserialize)]
pub enum RaftReply {
    /// To `Append`.
    Append(AppendReply),
    /// To `Vote` and `PreVote`.
    Vote(VoteResponse<TypeConfig>),
    /// To `SnapshotBegin`, `SnapshotChunk`, and to a `SnapshotEnd` that came too early: bytes it has.
    SnapshotAt(u64),
    /// To `SnapshotEnd`.
    Installed(SnapshotResponse<TypeConfig>),
    /// To `Transfer`.
    Transferred(Result<(), TransferLeaderError<TypeConfig>>),
    /// To `Status`.
    Status(MemberStatus),
    /// Not now, with the reason; nothing was done.
    NotNow(String),
    /// To `Join`: how far it is, and the latest membership in its log.
    Join(MemberStatus, Membership),
}

/// What a candidate says of itself.
#[derive(Debug, Serialize, Deserialize)]
pub struct Candidacy {
    /// The vote that it asks for.
    pub vote: Vote,
    /// Its last entry.
    pub last: Option<LogId>,
    /// Whether a leader has handed over to it.
    pub is_successor: bool,
}

impl Candidacy {
    /// The request for a voter that follows `leader`. A successor need not wait for that leader's lease, since no read relies on it.
    pub(super) fn request(self, leader: Vote) -> VoteRequest<TypeConfig> {
        let leadership_transfer_from = self.is_successor.then_some(leader);
        VoteRequest { vote: self.vote, last_log_id: self.last, leadership_transfer_from }
    }
}

impl From<VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        let is_successor = request.leadership_transfer_from.is_some();
        Self { vote: request.vote, last: request.last_log_id, is_successor }
    }
}

/// What a follower has done with entries.
#[derive(Debug, Serialize, Deserialize)]
pub enum AppendReply {
    /// It has all of them.
    Accepted,
    /// It has them up to this one.
    AcceptedUpTo(Option<LogId>),
    /// It lacks the entry before them.
    Conflict,
    /// It has a later vote than the sender.
    HigherVote(Vote),
}

impl AppendReply {
    /// The reply to a request that ends with the entry `last`.
    pub(super) fn new(result: AppendResult<TypeConfig>, last: Option<LogId>) -> Self {
        match result {
            Ok(accepted) if accepted == last => Self::Accepted,
            Ok(accepted) => Self::AcceptedUpTo(accepted),
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

/// The last entry that a follower has if it accepts the whole request.
pub(super) fn last_entry(request: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
    request.entries.last().map(openraft::entry::RaftEntry::log_id).or(request.prev_log_id)
}

/// How far a member is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    /// Whether it is a member that keeps what it promised: it has joined and was not wiped since.
    pub joined: bool,
    /// Its vote.
    pub vote: Vote,
    /// Its last entry.
    pub last: Option<LogId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Masters of two releases talk during an upgrade, whichever openraft each has.
    #[test]
    fn votes_and_replies_to_entries_have_the_bytes_of_protocol_version_1() {
        let leader = Vote::new_committed(4, 1);
        let candidacy = Candidacy { vote: Vote::new(5, 2), last: None, is_successor: true };
        let request = candidacy.request(leader);
        assert_eq!(request.leadership_transfer_from, Some(leader));
        assert_eq!(postcard::to_vec(&RaftRequest::Vote(request.into())).unwrap(), [1, 5, 1, 2, 0, 0, 1]);

        let bytes = |reply| postcard::to_vec(&RaftReply::Append(reply)).unwrap();
        assert_eq!(bytes(AppendReply::Accepted), [0, 0]);
        assert_eq!(bytes(AppendReply::AcceptedUpTo(None)), [0, 1, 0]);
        assert_eq!(bytes(AppendReply::Conflict), [0, 2]);
        assert_eq!(bytes(AppendReply::HigherVote(leader)), [0, 3, 4, 1, 1, 1]);
    }
}
