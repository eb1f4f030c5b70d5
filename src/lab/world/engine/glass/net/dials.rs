//! Who has tried to connect, and whether any server has accepted that. It is evidence for a pass.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;

use super::Net;
use crate::base::HostId;

/// The connections that one host has begun.
#[derive(Debug, Clone, Copy)]
pub struct Dialled {
    /// That of the first one.
    pub address: SocketAddrV4,
    /// Whether a program has accepted any of them.
    pub is_accepted: bool,
}

/// Those of all hosts.
#[derive(Debug, Default, Clone)]
pub struct Dials {
    /// By the host that has begun them.
    pub by_host: BTreeMap<HostId, Dialled>,
    /// The first host that has listened, and its port.
    pub first_listener: Option<(HostId, u16)>,
}

impl Dials {
    pub(super) fn note_dial(&mut self, host: HostId, address: SocketAddrV4) {
        self.by_host.entry(host).or_insert(Dialled { address, is_accepted: false });
    }

    pub(super) fn note_accepted(&mut self, client: HostId) {
        self.by_host.entry(client).and_modify(|dialled| dialled.is_accepted = true);
    }
}

impl Net {
    /// The connections that were begun so far.
    pub const fn dials(&self) -> &Dials {
        &self.dials
    }
}
