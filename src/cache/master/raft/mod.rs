//! Raft among the masters: openraft over the journal, the seam and the rpc layer.
//!
//! | file | what |
//! |---|---|
//! | `types` | what openraft is instantiated with |
//! | `log_store` | the log on the journal |
//! | `machine` | applies entries to the state, makes and installs snapshots |
//! | `wire` | what masters say to each other |
//! | `line` | keeps a request from reaching another member than its receiver |
//! | `network` | openraft's way to the others |
//! | `appends` | which requests to append go there, and when |
//! | `peers` | answers them |
//! | `joining` | when a master with an empty journal may vote |
//! | `membership` | removes and adds masters |
//! | `versions` | which protocol version the members share, and who is too old to join |
//! | `upkeep` | when a leader steps down, and how much of the log is kept |
//! | `group` | all of it, as a master sees it |

pub mod appends;
mod disk_reads;
mod group;
mod line;
pub(crate) mod log_store;
pub(crate) mod joining;
pub(crate) mod machine;
mod membership;
pub(crate) mod network;
pub(crate) mod peers;
pub(crate) mod types;
mod upkeep;
mod versions;
pub mod wire;

pub(super) use group::open;
pub use log_store::{LogReader, LogStore};
pub use machine::Machine;
pub use network::Network;
pub use peers::Peers;
pub use types::{Raft, TypeConfig};

pub use super::members::{NodeId, Peer};
pub use super::replica::Replica;
