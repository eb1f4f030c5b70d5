//! Who has tried to reach a server, and whether any server has been reached. It is evidence for a pass.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;

use super::Net;
use crate::base::HostId;

/// The attempts of one host to reach a server.
#[derive(Debug, Default, Clone)]
pub struct Dialled {
    /// That of its first connection or datagram.
    pub address: Option<SocketAddrV4>,
    /// The shortest name that it has looked up and that had no record. A resolver tries longer ones too.
    pub unknown_name: Option<String>,
    /// Whether a program has accepted any of its connections, or has got any of its datagrams.
    pub is_accepted: bool,
}

/// Those of all hosts.
#[derive(Debug, Default, Clone)]
pub struct Dials {
    /// By the host that has made them.
    pub by_host: BTreeMap<HostId, Dialled>,
    /// The first host that has listened, and its port.
    pub first_listener: Option<(HostId, u16)>,
}

impl Dials {
    pub(super) fn note_dial(&mut self, host: HostId, address: SocketAddrV4) {
        self.by_host.entry(host).or_default().address.get_or_insert(address);
    }

    pub(super) fn note_unknown_name(&mut self, host: HostId, name: &str) {
        let noted = &mut self.by_host.entry(host).or_default().unknown_name;
        if noted.as_ref().is_none_or(|noted| name.len() < noted.len()) {
            *noted = Some(name.into());
        }
    }

    pub(super) fn note_accepted(&mut self, client: HostId) {
        self.by_host.entry(client).or_default().is_accepted = true;
    }
}

impl Net {
    /// The attempts that were made so far.
    pub const fn dials(&self) -> &Dials {
        &self.dials
    }
}
