//! The DNS server that every host has on loopback. It asks the world's resolver, so DNS faults reach it.
//!
//! It has A records, and the SRV and PTR records that a container runtime provides. It answers over UDP and over TCP.
//!
//! | module | job |
//! |---|---|
//! | `message` | the format of queries and replies |
//! | `connection` | a connection over TCP |

mod connection;
mod message;

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::rc::Rc;

use stormglass_lab::rt::net::lookup_host;
use stormglass_lab::world::engine::glass::net::Owner;

pub use self::connection::Connection;
pub use self::message::Transport;
use self::message::{A, PTR, Query, Refusal, SRV, encoded_name, service_record};
use crate::container::{Contact, Container, Peer};
use crate::linux::Kernel;
use crate::linux::process::Process;

const NAME_SERVER: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(127, 0, 0, 53), 53);

impl Process {
    /// The one that its `/etc/resolv.conf` names.
    pub(in crate::linux) fn name_server(&self) -> SocketAddrV4 {
        let own = self.container.runtime.as_ref().map(|runtime| runtime.name_server);
        SocketAddrV4::new(own.unwrap_or(*NAME_SERVER.ip()), NAME_SERVER.port())
    }

    pub(super) fn is_name_server(&self, address: SocketAddr) -> bool {
        address == NAME_SERVER.into() || address == self.name_server().into()
    }
}

/// The addresses of a name that the container may know.
async fn addresses(container: &Container, name: &str) -> Result<Vec<Ipv4Addr>, Refusal> {
    let found = lookup_host(&format!("{name}:0")).await;
    let found = found.map_err(|error| {
        if error.kind() == ErrorKind::TimedOut { Refusal::ServerFailure } else { Refusal::NoSuchName }
    })?;

    let mut shown = Vec::new();
    for address in found {
        if let SocketAddr::V4(address) = address
            && container.runtime.as_ref().is_none_or(|runtime| runtime.names.shows(name, *address.ip()))
        {
            shown.push(*address.ip());
        }
    }
    if shown.is_empty() { Err(Refusal::NoSuchName) } else { Ok(shown) }
}

/// What the container runtime calls the address in a name such as `2.0.0.10.in-addr.arpa`.
fn reverse_name(container: &Container, name: &str) -> Option<String> {
    let reversed: Ipv4Addr = name.to_ascii_lowercase().strip_suffix(".in-addr.arpa")?.parse().ok()?;
    container.runtime.as_ref()?.names.name_of(Ipv4Addr::from_bits(reversed.to_bits().swap_bytes()))
}

/// The data of each record of this type that a name has.
async fn records(container: &Container, name: &str, kind: u16) -> Result<Vec<Vec<u8>>, Refusal> {
    let services = container.runtime.as_ref().filter(|_| kind == SRV).map(|runtime| runtime.names.services(name));
    if let Some(services) = services.filter(|services| !services.is_empty()) {
        return Ok(services.iter().map(|(port, target)| service_record(*port, target)).collect());
    }

    if kind == PTR
        && let Some(target) = reverse_name(container, name)
    {
        // This lookup fails under a DNS fault, and if the container may not know that name.
        addresses(container, &target).await?;
        return Ok(vec![encoded_name(&target)]);
    }

    let found = addresses(container, name).await?;
    Ok(found.iter().filter(|_| kind == A).map(|address| address.octets().into()).collect())
}

/// The program that asks. Its query may outlive it.
pub struct Asker {
    kernel: Rc<Kernel>,
    owner: Owner,
    container: Rc<Container>,
}

/// Closes the contact of a query, also if a fault ends the task that answers it.
struct Lookup<'k> {
    kernel: &'k Kernel,
    contact: Rc<Contact>,
}

impl Drop for Lookup<'_> {
    fn drop(&mut self) {
        self.contact.note_close(self.kernel.world.world_now().elapsed(), false);
    }
}

impl Asker {
    pub fn of(process: &Process) -> Self {
        Self { kernel: process.kernel.clone(), owner: process.owner, container: process.container.clone() }
    }

    /// The reply to a query; none if it is malformed.
    pub async fn answer(&self, message: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let query = Query::parse(message)?;
        if query.has_unknown_version() {
            return Some(query.reply(&Err(Refusal::BadVersion), transport));
        }

        let contact = self.kernel.open_contact(self.owner, Peer::Name(query.name.to_ascii_lowercase()));
        let lookup = Lookup { kernel: &self.kernel, contact };
        let found = records(&self.container, &query.name, query.kind).await;

        // A lookup that closes without an answer has failed.
        if found.is_ok() {
            lookup.contact.note_answer(self.kernel.world.world_now().elapsed());
        }
        Some(query.reply(&found, transport))
    }
}
