//! What a run tells of its sites.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::harm::Harm;
use crate::harness::value::Span;

/// What a host or a process is to the faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// Every fault may hit it.
    Server,
    /// A server that the user only depends on. Only the calls of servers to it are sites.
    Dependency,
    /// Faults hit only its links to servers.
    Client,
    /// An under-store that can lose an answer.
    Store,
    /// An under-store that is only read.
    Mirror,
    /// The API server of Kubernetes.
    Api,
}

/// A host or a process that a step can name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Party {
    /// Its name as the target of a step.
    pub name: String,
    /// What it is to the faults.
    pub part: Part,
}

/// The kind of call at a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Call {
    Read,
    /// A write that may need space.
    Write,
    /// Any other change of a file or of its name.
    Change,
    Sync,
    /// The party has sent data to its peer.
    Message,
    /// The party has received a request from its peer.
    Request,
    /// The API server has carried out a write of the party, and has not answered yet.
    ApiWrite,
    /// The API server has received a read of the party, and has not begun with it yet.
    ApiRead,
    /// The API server has an event for a watch of the party, and has not sent it yet.
    ApiEvent,
    /// The party is about to change an under-store.
    StoreChange,
}

/// One line of the trace, as a `moment` finds it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Anchor {
    /// The time just before the line, from the start of the load.
    pub delay: Span,
    pub says: String,
    pub on: Option<String>,
    pub nth: u32,
}

/// One kind of call on one kind of host in one state, and one time at which it came.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    /// A hash of its description, which is the same in every run.
    pub id: u64,
    /// The same without the state of its host.
    pub call_id: u64,
    /// Its description, for the report.
    pub text: String,
    pub(super) call: Call,
    pub(super) party: Party,
    pub(super) peer: Option<Party>,
    /// Of a call between two servers: the further servers that the party loses in a cut from its peers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) other_peers: Vec<String>,
    /// When the call came, from the start of the load.
    pub(super) at: Span,
    /// A line before the start of the call.
    pub(super) before: Option<Anchor>,
    /// Of a sync: the last line before its end.
    pub(super) within: Option<Anchor>,
    /// The call's own line. A read has none.
    pub(super) after: Option<Anchor>,
    /// Of a write to the API: the party's earlier writes. A stale view can show the state that has led to one of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) earlier_writes: Vec<EarlierWrite>,
    /// The faults that are tried here before those of other sites.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) urgent: Vec<Harm>,
    /// Of an event that tells of a change: the time until the next change. A stall outlasts that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) until_next_change: Option<Span>,
    /// A site with one gets only this stale view.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) view: Option<View>,
    /// Of a change of an under-store: the path that a successor is to write meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) at_stake: Option<String>,
}

/// What a pod sees after its restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct View {
    /// It sees the state before the line that came so long before the site's call.
    pub age: Span,
    /// The one resource that lags, if the others do not.
    pub only: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EarlierWrite {
    /// How long before the site's call it came.
    pub age: Span,
    pub is_deletion: bool,
}

/// What a system allows the faults at its sites.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// The keys of the steps that may be used, and [`Terms::UNTIL_REWRITTEN`] if a `moment` may have that key.
    pub kinds: BTreeSet<String>,
    /// A fault of this length ends before the peers react.
    pub brief: Span,
    /// A fault of about this length outlasts the timeouts of the peers.
    pub long: Span,
}

impl Terms {
    /// The key of a `moment` that ends its freeze once a path of an under-store has been written again.
    pub const UNTIL_REWRITTEN: &'static str = "until_rewritten";

    /// For a system whose timeouts are unknown, and whose load lasts so long.
    pub fn of_load(kinds: BTreeSet<String>, lasting: Duration) -> Self {
        Self { kinds, brief: Span(lasting / 20), long: Span(lasting * 2 / 5) }
    }
}

/// What a calm run or a try tells the enumeration.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {
    /// Of a try: only the sites after its fault.
    pub sites: Vec<Site>,
    /// What the faults may be.
    pub terms: Terms,
    /// Of a try: whether its last fault had an effect.
    pub has_struck: bool,
    /// Of a try: how many states its power loss could choose from.
    pub crash_states: u8,
}
