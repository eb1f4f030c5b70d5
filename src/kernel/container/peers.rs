//! Many applications exit when they lose their database, and leave the rest to their restart policy. That is no crash.
//!
//! Rule: only a fault on a host that the container has tried to reach, or on its own links, explains such an exit.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use stormglass_lab::__private::{EndCause, ProcessEnd, Staging};
use stormglass_lab::Sim;
use stormglass_lab::harness::inject::ledger::Layer;

/// A client notices the loss of its peer only at its next request, or after a timeout.
const NOTICED_WITHIN: Duration = Duration::from_secs(10);
const STOPPING: [Layer; 5] = [Layer::Process, Layer::Scheduling, Layer::Power, Layer::Network, Layer::Disk];
/// An uncaught exception is a way to stop only if its message has one of these, in lower case.
const NETWORK_ERRORS: &str = "connect|econn|timed out|timeout|etimedout|resolve|no such host|unknownhost|enotfound|\
    name or service|name resolution|unreachable|no route|broken pipe|epipe|unexpected eof|gone away|link failure";

/// What a container has tried to reach.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peer {
    Address(Ipv4Addr),
    /// A name that did not resolve.
    Name(String),
}

/// When faults have last kept hosts from serving.
#[derive(Default)]
pub struct Outages {
    /// By host: the last time at which it was down, and whether it still is.
    down: BTreeMap<String, (Duration, bool)>,
    /// By host: the last time at which a fault blocked its own links.
    cut_off: BTreeMap<String, Duration>,
}

impl Outages {
    /// Call it often for each host. `carrier` is the node of a pod. A host that a fault has hit is down until it is ready.
    pub fn observe(&mut self, sim: &Sim, host: &str, carrier: Option<&str>, is_ready: bool) {
        let is_blocked = |layers: &[Layer]| [host].into_iter().chain(carrier).any(|own| sim.is_blocked(own, layers));
        if is_blocked(&[Layer::Network]) {
            self.cut_off.insert(host.into(), sim.now());
        }

        let is_recovering = !is_ready && self.down.get(host).is_some_and(|(_, is_down)| *is_down);
        if is_recovering || is_blocked(&STOPPING) {
            self.note_down(host, sim.now());
        } else if let Some((_, is_down)) = self.down.get_mut(host) {
            *is_down = false;
        }
    }

    /// A fault that takes no time, such as the deletion of a pod, has stopped the host.
    pub fn note_down(&mut self, host: &str, now: Duration) {
        self.down.insert(host.into(), (now, true));
    }

    /// Whether a fault explains this end of a container on `host`, which has tried to reach the hosts `peers`.
    pub fn explain(&self, end: &ProcessEnd, host: &str, peers: &[String], now: Duration) -> bool {
        let is_recent = |time: Duration| now <= time + NOTICED_WITHIN;
        let was_cut_off = self.cut_off.get(host).is_some_and(|time| is_recent(*time));
        let was_lost = |peer: &String| was_cut_off || self.down.get(peer).is_some_and(|(time, _)| is_recent(*time));

        is_plain_error(end) && peers.iter().filter(|peer| *peer != host).any(was_lost)
    }
}

/// A failed assertion or a bad memory access is a bug, whatever has happened to a peer.
fn is_plain_error(end: &ProcessEnd) -> bool {
    let names_network_error = |message: &String| {
        let message = message.to_lowercase();
        NETWORK_ERRORS.split('|').any(|words| message.contains(words))
    };

    let is_plain = end.cause == EndCause::Deliberate || end.panic.iter().any(names_network_error);
    end.may_wait_for_peers() && is_plain
}
