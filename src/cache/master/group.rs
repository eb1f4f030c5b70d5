//! The masters as a group: one journal, and one of them that writes it. All that a master needs of whoever replicates it.
//!
//! | room | the journal | who leads |
//! |---|---|---|
//! | `raft/` | on the disk of each | whom a majority votes for |
//! | `shared/` | one for all, on HDFS | whom ZooKeeper names |
//!
//! Rules: what was acknowledged is in the journal of every later leader; whoever leads no more gets nothing into it.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;

use super::members::{NodeId, Peer};
use super::server::MasterError;
use super::state::{Command, Reply};
use crate::rt::chan::oneshot;
use crate::rt::task::Scope;
use crate::wire::{FsError, FsResult};

/// A command, and who waits for its reply.
pub(super) type Waiting = (Command, oneshot::Sender<FsResult<Reply>>);

/// How this master stands in its group, as far as it knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Standing {
    /// The latest term that it heard of.
    pub(super) term: u64,
    /// Whether it leads in that term.
    pub(super) leads: bool,
    /// Whom it takes for the leader.
    pub(super) leader: Option<NodeId>,
    /// Why a leader cannot be sure that it still is one.
    pub(super) unsure: Option<&'static str>,
}

/// What replicates a master.
pub(super) trait Group: Send + Sync {
    /// How this master stands.
    fn standing(&self) -> Standing;

    /// Members that were heard of lately, this one included.
    fn heard(&self) -> Vec<NodeId>;

    /// Journals a command, beside whatever is under way: ready when it is committed and applied here.
    fn propose(&self, command: Command) -> BoxFuture<'_, FsResult<Reply>>;

    /// Journals commands of one term, in their order, and answers each.
    fn write(&self, term: u64, commands: Vec<Waiting>) -> BoxFuture<'_, ()>;

    /// This master leads, and what was acknowledged before this call is applied.
    fn confirm(&self) -> BoxFuture<'_, FsResult<()>>;

    /// Answers the other masters, if they speak to each other.
    fn serve(&self, scope: &Scope);

    /// Takes its place in the group.
    fn join(&self, scope: &Scope);

    /// Takes part for as long as it can, and gives the reason of the end. `leads` is told the term that this master leads, or
    /// that it leads none, again and again.
    fn follow<'a>(&'a self, leads: &'a mut (dyn FnMut(Option<u64>) + Send)) -> BoxFuture<'a, MasterError>;

    /// Ends its part, without notice.
    fn stop(&self) -> BoxFuture<'_, ()>;

    /// Ends its part in good order: somebody else leads before this one goes, if that takes no time.
    fn hand_over(&self) -> BoxFuture<'_, ()>;

    /// Begins to transfer the leadership to another member.
    fn elect(&self, _: NodeId) -> BoxFuture<'_, FsResult<()>> {
        needs_raft()
    }

    /// The masters that vote, if they can differ from the configured ones.
    fn voters(&self) -> Option<BTreeMap<NodeId, Peer>> {
        None
    }

    /// Takes a member out of the quorum.
    fn remove(&self, _: NodeId) -> BoxFuture<'_, FsResult<()>> {
        needs_raft()
    }

    /// The newest protocol version that all members are known to speak.
    fn common_version(&self) -> BoxFuture<'_, u16> {
        Box::pin(std::future::ready(1))
    }

    /// Whether a member answers that it does not speak this protocol version.
    fn has_member_below(&self, _version: u16) -> BoxFuture<'_, bool> {
        Box::pin(std::future::ready(false))
    }

    /// Begins a snapshot.
    fn checkpoint(&self) -> BoxFuture<'_, FsResult<()>> {
        needs_raft()
    }
}

fn needs_raft() -> BoxFuture<'static, FsResult<()>> {
    Box::pin(std::future::ready(Err(FsError::Invalid("this needs the embedded journal".into()))))
}

/// Whether this master leads in `term`, as far as it knows.
pub(super) fn leads(group: &dyn Group, term: u64) -> bool {
    let standing = group.standing();
    standing.leads && standing.term == term
}
