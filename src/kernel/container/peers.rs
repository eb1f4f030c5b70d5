//! Many applications exit when they lose their database, and leave the rest to their restart policy. That is no crash.
//!
//! Rule: only a fault that stops a host that the container has tried to reach, or that has hit the traffic between the two,
//! explains such an exit. A timeout is also explained by a fault that slows one of the two, or that has hit
//! any traffic of that host.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use stormglass_lab::__private::steps::OnLink;
use stormglass_lab::__private::{EndCause, ProcessEnd, StepKind};
use stormglass_lab::Sim;
use stormglass_lab::base::{HostId, SimTime};
use stormglass_lab::harness::inject::ledger::Layer;
use stormglass_lab::world::engine::World;

/// A client notices the loss of its peer only at its next request, or after a timeout.
const NOTICED_WITHIN: Duration = Duration::from_secs(10);
/// Linux's `TCP_RTO_MAX`.
const LONGEST_PAUSE: Duration = Duration::from_secs(120);
/// Between two readings of the counters of links.
const READ_EVERY: Duration = Duration::from_secs(1);
const STOPPING: [Layer; 3] = [Layer::Process, Layer::Scheduling, Layer::Power];
/// These stop a host only if it then is not ready.
const IMPAIRING: [Layer; 2] = [Layer::Network, Layer::Disk];
/// An uncaught exception is a way to stop only if its message has one of these, in lower case.
const NETWORK_ERRORS: &str = "connection refused|connection reset|connection closed|connection lost|connection terminated|\
    closed the connection|closed connection|lost connection|connectionerror|connectexception|could not connect|cannot connect|\
    can't connect|failed to connect|unable to connect|error connecting|econnrefused|econnreset|etimedout|timed out|i/o timeout|\
    deadline exceeded|could not resolve|could not translate host|no such host|unknownhost|enotfound|eai_again|name or service|\
    name resolution|is unreachable|no route to host|broken pipe|epipe|unexpected eof|has gone away|link failure";

/// These name a timeout, in lower case.
const TIMEOUTS: [&str; 4] = ["timed out", "timeout", "etimedout", "deadline exceeded"];

/// What a container has tried to reach.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peer {
    Address(Ipv4Addr),
    /// A name that it has looked up, in lower case.
    Name(String),
}

/// When faults have last kept hosts from serving.
#[derive(Default)]
pub struct Outages {
    /// By host: the last time at which it was down, and whether it still is.
    down: BTreeMap<String, (Duration, bool)>,
    /// By host: the last time at which a fault of its disk was in force, or one that slows its links.
    slowed: BTreeMap<String, Duration>,
    /// By host: the ID of the host whose network it uses, and when its links were last read.
    hosts: BTreeMap<String, (HostId, Duration)>,
    /// By the host and its peer: what [`hits`] last gave, and when that last changed.
    links: BTreeMap<(HostId, HostId), (u64, Duration)>,
    /// By the host and its peer.
    slow_links: BTreeMap<(HostId, HostId), Delays>,
}

/// The latest series of segments that faults have hit on one link.
#[derive(Default)]
struct Delays {
    /// What [`delays`] last gave.
    count: u64,
    first: Duration,
    last: Duration,
}

impl Delays {
    /// TCP doubles its pause after each lost segment. So a connection may stall once more for as long as the series has
    /// lasted, although the fault is over.
    fn may_last(&self, now: Duration) -> bool {
        self.count > 0 && now <= self.last + LONGEST_PAUSE.min(self.last - self.first) + NOTICED_WITHIN
    }

    fn note(&mut self, count: u64, now: Duration) {
        if count != self.count {
            let first = if self.may_last(now) { self.first } else { now };
            *self = Self { count, first, last: now };
        }
    }
}

/// How often faults have cut, held or reset the traffic between two hosts, or have changed a lookup of the first host.
fn hits(world: &dyn World, host: HostId, peer: HostId) -> u64 {
    let directions = [world.link_counters(host, peer), world.link_counters(peer, host)];
    let of_links: u64 = directions.iter().map(|link| link.blocked + link.held + link.resets + link.syns).sum();
    of_links + world.dns_affected(host)
}

/// The same as [`hits`], with the segments that a lossy link has dropped.
fn delays(world: &dyn World, host: HostId, peer: HostId) -> u64 {
    let directions = [world.link_counters(host, peer), world.link_counters(peer, host)];
    hits(world, host, peer) + directions.iter().map(|link| link.lost).sum::<u64>()
}

/// No counter tells a slow segment from another one, so the kind of a fault in force has to tell.
fn has_slow_link(sim: &Sim) -> bool {
    let slows = |kind| StepKind::named(kind).is_some_and(|kind| matches!(kind.properties.link, OnLink::Degrades));
    sim.reporter().past_faults().iter().any(|fault| fault.until == SimTime::NEVER && slows(fault.kind))
}

impl Outages {
    /// Call it often for each host. `carrier` is the node of a pod. A host that a fault has hit is down until it is ready.
    pub fn observe(&mut self, sim: &Sim, host: &str, carrier: Option<&str>, is_ready: bool) {
        let is_blocked = |layers: &[Layer]| [host].into_iter().chain(carrier).any(|own| sim.is_blocked(own, layers));
        let was_down = self.down.get(host).is_some_and(|(_, is_down)| *is_down);

        if is_blocked(&STOPPING) || !is_ready && (was_down || is_blocked(&IMPAIRING)) {
            self.note_down(host, sim.now());
        } else if let Some((_, is_down)) = self.down.get_mut(host) {
            *is_down = false;
        }

        if is_blocked(&[Layer::Disk]) || is_blocked(&[Layer::Network]) && has_slow_link(sim) {
            self.slowed.insert(host.into(), sim.now());
        }
        self.read_links(sim, host);
    }

    fn read_links(&mut self, sim: &Sim, host: &str) {
        let is_due = self.hosts.get(host).is_none_or(|(_, read_at)| sim.now() >= *read_at + READ_EVERY);
        if !is_due || !sim.host_names().iter().any(|own| own == host) {
            return;
        }

        let own = sim.machine(host).0;
        let id = sim.lab().world.as_glass().map_or(own, |glass| glass.network(|net, _| net.network_of(own)));
        self.hosts.insert(host.into(), (id, sim.now()));
        for (peer, _) in self.hosts.values() {
            let world = &*sim.lab().world;
            self.slow_links.entry((id, *peer)).or_default().note(delays(world, id, *peer), sim.now());

            let count = hits(world, id, *peer);
            if count != self.links.get(&(id, *peer)).map_or(0, |(known, _)| *known) {
                self.links.insert((id, *peer), (count, sim.now()));
            }
        }
    }

    /// A fault that takes no time, such as the deletion of a pod, has stopped the host.
    pub fn note_down(&mut self, host: &str, now: Duration) {
        self.down.insert(host.into(), (now, true));
    }

    /// Whether a fault explains this end of a container on `host`, which has tried to reach the hosts `peers`.
    pub fn explain(&self, world: &dyn World, end: &ProcessEnd, host: &str, peers: &[String]) -> bool {
        let is_recent = |time: Duration| world.now().elapsed() <= time + NOTICED_WITHIN;
        let was_cut_off = |peer: &String| {
            let Some(((own, _), (other, _))) = self.hosts.get(host).zip(self.hosts.get(peer)) else { return false };
            let known = self.links.get(&(*own, *other));
            hits(world, *own, *other) != known.map_or(0, |(count, _)| *count)
                || known.is_some_and(|(_, time)| is_recent(*time))
        };
        // A peer may answer late because it waits for a third host.
        let has_had_delays = |peer: &String| {
            let Some((own, _)) = self.hosts.get(peer) else { return false };
            self.hosts.values().any(|(other, _)| {
                let known = self.slow_links.get(&(*own, *other));
                delays(world, *own, *other) != known.map_or(0, |known| known.count)
                    || known.is_some_and(|known| known.may_last(world.now().elapsed()))
            })
        };
        let was_too_slow = |peer: &String| {
            let was_slowed = |name: &str| self.slowed.get(name).is_some_and(|time| is_recent(*time));
            names_timeout(end) && (was_slowed(peer) || was_slowed(host) || has_had_delays(peer))
        };
        let was_down = |peer: &String| self.down.get(peer).is_some_and(|(time, _)| is_recent(*time));
        let was_lost = |peer: &String| was_down(peer) || was_cut_off(peer) || was_too_slow(peer);

        is_plain_error(end) && peers.iter().filter(|peer| *peer != host).any(was_lost)
    }
}

fn names_timeout(end: &ProcessEnd) -> bool {
    let mut lines = end.panic.iter().chain(&end.last_line).map(|line| line.to_lowercase());
    lines.any(|line| TIMEOUTS.iter().any(|words| line.contains(words)))
}

/// A failed assertion or a bad memory access is a bug, whatever has happened to a peer.
fn is_plain_error(end: &ProcessEnd) -> bool {
    let names_network_error = |message: &String| {
        let message = message.to_lowercase();
        NETWORK_ERRORS.split('|').any(|words| message.contains(words))
    };

    let is_plain = end.cause == EndCause::Deliberate || end.panic.iter().any(names_network_error);
    // Some runtimes print a failed assertion in a form that is not known as a panic.
    let names_assertion = end.panic.iter().chain(&end.last_line).any(|line| line.to_lowercase().contains("assert"));
    end.may_wait_for_peers() && is_plain && !names_assertion
}
