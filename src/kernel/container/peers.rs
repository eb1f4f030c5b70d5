//! Many applications exit when they lose their database, and leave the rest to their restart policy. That is no crash.
//!
//! Rule: an exit is explained only by a call of that program, just before, which met a fault or a peer that had not
//! recovered from one. The words of its error never excuse it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_lab::__private::ProcessEnd;
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::harness::inject::ledger::Layer;
use stormglass_lab::sim::Reporter;
use stormglass_lab::world::engine::glass::net::Owner;
use stormglass_lab::world::engine::{Latency, World};

use super::contacts::{Call, Peer, Period};
use crate::linux::Kernel;

/// An exit comes at most so long after a call that has failed, or has taken long.
const EXITS_AFTER_FAILURE: Duration = Duration::from_secs(10);
/// The same after an answer. Most answers are no errors, so this time is shorter.
const EXITS_AFTER_ANSWER: Duration = Duration::from_secs(5);
/// A peer may refuse its clients for so long after it looks ready, as while it replays its log or elects a leader.
const RECOVERS_WITHIN: Duration = Duration::from_secs(10);
/// Between two readings of the counters of links.
const READ_EVERY: Duration = Duration::from_secs(1);
const STOPPING: [Layer; 3] = [Layer::Process, Layer::Scheduling, Layer::Power];
/// These stop a host only if it then is not ready.
const IMPAIRING: [Layer; 2] = [Layer::Network, Layer::Disk];
const STALLING: [Layer; 2] = [Layer::Disk, Layer::Scheduling];

/// Gives the hosts that a program on the first host may reach under this address or name.
pub type Resolver<'r> = &'r dyn Fn(&str, &Peer) -> Vec<String>;

/// The periods in which something has held, in their order.
#[derive(Default)]
struct Periods(Vec<Period>);

impl Periods {
    fn add(&mut self, period: Period) {
        match self.0.last_mut() {
            Some(last) if period.from <= last.until + READ_EVERY => last.until = period.until,
            _ => self.0.push(period),
        }
    }

    /// Whether one of them overlaps `period`, if it lasts for `aftermath` longer.
    fn meet(&self, period: Period, aftermath: Duration) -> bool {
        self.0.iter().any(|own| own.from <= period.until && period.from <= own.until + aftermath)
    }
}

/// The periods in which a counter has risen.
#[derive(Default)]
struct Rises {
    count: u64,
    periods: Periods,
}

impl Rises {
    fn note(&mut self, count: u64, since_last_reading: Period) {
        if std::mem::replace(&mut self.count, count) != count {
            self.periods.add(since_last_reading);
        }
    }
}

/// What faults have done to the traffic between a host and a peer.
#[derive(Default)]
struct Link {
    /// They have cut, held or reset it, or have changed a lookup of the host or an answer of the peer.
    cuts: Rises,
    /// They have dropped a segment of it.
    losses: Rises,
    /// They have raised its latency above the usual one. Some hosts are far apart without any fault.
    delays: Periods,
    usual_round_trip: Option<Duration>,
}

#[derive(Default)]
struct Host {
    /// Its own ID, and that of the host whose network it uses. The API of a cluster is no host, and has none.
    ids: Option<(HostId, HostId)>,
    links_read_at: Duration,
    /// Whether it has ever listened on a port.
    is_server: bool,
    is_down: bool,
    down: Periods,
    /// It was frozen, or its disk had a fault.
    stalled: Periods,
}

/// When faults have kept hosts from serving.
#[derive(Default)]
pub struct Outages {
    hosts: BTreeMap<String, Host>,
    /// By the networks of the host and of its peer.
    links: BTreeMap<(HostId, HostId), Link>,
    /// That of the run, from the first observation on.
    reporter: Reporter,
}

impl Outages {
    /// Call it often for each host. `carrier` is the node of a pod.
    ///
    /// A host that a fault has hit is down until it is ready, and a server also until it listens again.
    pub fn observe(&mut self, sim: &Sim, name: &str, carrier: Option<&str>, is_ready: bool) {
        let is_blocked = |layers: &[Layer]| [name].into_iter().chain(carrier).any(|own| sim.is_blocked(own, layers));
        let now = sim.now();
        let host = self.hosts.entry(name.into()).or_default();

        let ids = host.ids;
        let listens =
            || ids.zip(Kernel::of(sim).ok()).is_some_and(|((id, _), kernel)| !kernel.listeners(id).is_empty());
        let was_hit = host.is_down || is_blocked(&IMPAIRING);

        host.is_down = is_blocked(&STOPPING) || was_hit && (!is_ready || host.is_server && !listens());
        if host.is_down {
            host.down.add(Period::instant(now));
        }
        if is_blocked(&STALLING) {
            host.stalled.add(Period::instant(now));
        }

        let is_due = host.ids.is_none() || now >= host.links_read_at + READ_EVERY;
        if is_due && sim.host_names().iter().any(|own| own == name) {
            let world = &*sim.lab().world;
            let id = sim.machine(name).0;
            let network = world.as_glass().map_or(id, |glass| glass.network(|net, _| net.network_of(id)));

            host.is_server = host.is_server || listens();
            host.ids = Some((id, network));
            self.reporter = sim.reporter();
            self.read_links(world, name);
        }
        if is_blocked(&[Layer::Network]) {
            self.note_delays(&*sim.lab().world, name);
        }
    }

    fn note_delays(&mut self, world: &dyn World, name: &str) {
        let Some((_, own)) = self.hosts.get(name).and_then(|host| host.ids) else { return };
        let now = world.world_now().elapsed();

        for ((from, to), link) in self.links.iter_mut().filter(|((from, to), _)| [*from, *to].contains(&own)) {
            if link.usual_round_trip.is_some_and(|usual| round_trip(world, *from, *to) > usual) {
                link.delays.add(Period::instant(now));
            }
        }
    }

    fn read_links(&mut self, world: &dyn World, name: &str) {
        let now = world.world_now().elapsed();
        let Some(host) = self.hosts.get_mut(name) else { return };
        let Some((_, own)) = host.ids else { return };
        let period = Period { from: std::mem::replace(&mut host.links_read_at, now), until: now };

        let failing_services = self.reporter.failing_services();
        for (server, peer) in self.hosts.values().filter_map(|peer| peer.ids) {
            let directions = [world.link_counters(own, peer), world.link_counters(peer, own)];
            let cuts: u64 = directions.iter().map(|link| link.blocked + link.held + link.resets + link.syns).sum();

            let link = self.links.entry((own, peer)).or_default();
            link.cuts.note(cuts + world.dns_affected(own) + failing_services.affected(server, own), period);
            link.losses.note(directions.iter().map(|link| link.lost).sum(), period);
            link.usual_round_trip.get_or_insert_with(|| round_trip(world, own, peer));
        }
    }

    /// A fault that takes no time, such as the deletion of a pod, has stopped the host.
    pub fn note_down(&mut self, name: &str, now: Duration) {
        let host = self.hosts.entry(name.into()).or_default();
        host.is_down = true;
        host.down.add(Period::instant(now));
    }

    /// Whether a fault explains this end of a program, or of one of its children.
    pub fn explain(&mut self, kernel: &Kernel, resolver: Resolver<'_>, program: Owner, end: &ProcessEnd) -> bool {
        if !is_plain_error(end) {
            return false;
        }

        // A fault may have hit a link since its last reading.
        for name in Vec::from_iter(self.hosts.keys().cloned()) {
            self.read_links(&*kernel.world, &name);
        }

        let now = kernel.world.world_now().elapsed();
        let host = kernel.world.host_name(program.host);
        let inquiry = Inquiry { outages: self, kernel, resolver, now };

        // A health check has the same host, and makes calls of its own.
        for contact in kernel.contacts_of(program.host).iter().filter(|contact| contact.process == program.process) {
            for call in contact.calls(now) {
                let is_soon = match call {
                    Call::Heard(time) | Call::Listened(time) => now <= time + EXITS_AFTER_ANSWER,
                    Call::Failed(period) | Call::Slow(period) => now <= period.until + EXITS_AFTER_FAILURE,
                };
                if is_soon && inquiry.has_met_fault(&host, &contact.peer, call, RECOVERS_WITHIN, &mut BTreeSet::new()) {
                    return true;
                }
            }
        }
        false
    }
}

/// Follows a call to the fault that it has met, through the peers that have passed it on.
struct Inquiry<'i> {
    outages: &'i Outages,
    kernel: &'i Kernel,
    resolver: Resolver<'i>,
    now: Duration,
}

impl Inquiry<'_> {
    /// An outage counts for `aftermath` after its end. `asked` has the hosts whose own calls have been looked at.
    fn has_met_fault(
        &self,
        caller: &str,
        peer: &Peer,
        call: Call,
        aftermath: Duration,
        asked: &mut BTreeSet<String>,
    ) -> bool {
        let peers = (self.resolver)(caller, peer);
        let mut others = peers.iter().filter(|peer| *peer != caller);
        others.any(|peer| {
            self.was_kept_away(caller, peer, call, aftermath) || self.was_in_trouble(peer, call, aftermath, asked)
        })
    }

    fn was_kept_away(&self, caller: &str, peer: &str, call: Call, aftermath: Duration) -> bool {
        let Outages { hosts, links, .. } = self.outages;
        let Some(peer) = hosts.get(peer) else { return false };
        let caller = hosts.get(caller);
        let ids = caller.and_then(|caller| caller.ids).zip(peer.ids);
        let link = ids.and_then(|((_, own), (_, other))| links.get(&(own, other)));

        // An event loop also listens on its idle connections, so silence explains an exit only while the fault lasts.
        let aftermath = if matches!(call, Call::Listened(_)) { READ_EVERY } else { aftermath };
        let mut outages = [&peer.down].into_iter().chain(link.map(|link| &link.cuts.periods));
        if outages.any(|outage| outage.meet(period_of(call), aftermath)) {
            return true;
        }

        // Between distant hosts, every call takes long.
        let Call::Slow(wait) = call else { return false };
        if link.and_then(|link| link.usual_round_trip).is_some_and(|usual| wait.until - wait.from < 2 * usual) {
            return false;
        }

        let of_hosts = [peer].into_iter().chain(caller).map(|host| &host.stalled);
        let of_link = link.into_iter().flat_map(|link| [&link.losses.periods, &link.delays]);
        of_hosts.chain(of_link).any(|delay| delay.meet(wait, Duration::ZERO))
    }

    /// A peer answers late or with an error if a call of its own has met a fault at about that time.
    fn was_in_trouble(&self, peer: &str, call: Call, aftermath: Duration, asked: &mut BTreeSet<String>) -> bool {
        let Some((id, _)) = self.outages.hosts.get(peer).and_then(|host| host.ids) else { return false };
        if !asked.insert(peer.into()) {
            return false;
        }

        let outer = period_of(call);
        for contact in self.kernel.contacts_of(id) {
            for own in contact.calls(self.now) {
                let (Call::Failed(inner) | Call::Slow(inner)) = own else { continue };

                // A circuit breaker passes an earlier failure on. Its age counts towards the aftermath of the fault.
                let age = outer.from.saturating_sub(inner.until);
                let is_near = inner.from <= outer.until && age <= aftermath;
                if is_near && self.has_met_fault(peer, &contact.peer, own, aftermath - age, asked) {
                    return true;
                }
            }
        }
        false
    }
}

/// The typical time of a segment there and back.
fn round_trip(world: &dyn World, host: HostId, peer: HostId) -> Duration {
    let one_way = |from, to| match world.link(from, to).unwrap_or_else(|| world.default_link()).latency {
        Latency::Const(time) | Latency::LogNormal { median: time, .. } | Latency::Pareto { min: time, .. } => time,
        Latency::Uniform { low, high } => (low + high) / 2,
        Latency::Exponential { min, mean, .. } => min + mean,
    };
    one_way(host, peer) + one_way(peer, host)
}

const fn period_of(call: Call) -> Period {
    match call {
        Call::Heard(time) | Call::Listened(time) => Period::instant(time),
        Call::Failed(period) | Call::Slow(period) => period,
    }
}

/// A failed assertion or a runtime error is a bug, whatever has happened to a peer.
fn is_plain_error(end: &ProcessEnd) -> bool {
    // Some runtimes print a failed assertion in a form that is not known as a panic.
    let names_assertion = end.panic.iter().chain(&end.last_line).any(|line| line.to_lowercase().contains("assert"));
    end.may_wait_for_peers() && !names_assertion
}

/// Tells whether a fault explains the end of a child of this program.
pub type ChildJudge = Box<dyn Fn(Owner, &ProcessEnd) -> bool>;

impl Kernel {
    /// The error of a service often ends a child: the one that a shell, `npm` or a master process has started.
    pub fn judge_children_with(&self, judge: ChildJudge) {
        self.child_judge.replace(Some(judge));
    }

    pub(crate) fn has_child_lost_peer(&self, program: Owner, end: &ProcessEnd) -> bool {
        self.child_judge.borrow().as_ref().is_some_and(|judge| judge(program, end))
    }
}
