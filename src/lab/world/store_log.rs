//! Every change of the objects in an under-store, in order, for the oracles.

use std::net::IpAddr;

use crate::base::{HostId, SimTime};

/// Who changed an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Author {
    /// A simulated process.
    Process,
    /// The harness, as another program.
    Outside,
    /// Nobody: the change was not synced.
    PowerLoss,
}

/// Where a change came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A call on a disk, by a process of this host.
    Host(HostId),
    /// A request from this address.
    Address(IpAddr),
}

/// An object is put at a path, or removed from it. The new name of a rename comes before the old one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreChange {
    /// When.
    pub at: SimTime,
    /// From the root of the bucket or disk, with a leading slash.
    pub path: String,
    /// Names the content that is there now. A copy has the same number.
    pub object: Option<u64>,
    /// Who did it.
    pub by: Author,
    /// None unless a process has made a call or a request for it.
    pub origin: Option<Origin>,
}

/// The end of a log, from this time on.
pub fn since(log: &[StoreChange], from: SimTime) -> Vec<StoreChange> {
    log[log.partition_point(|change| change.at < from)..].to_vec()
}
