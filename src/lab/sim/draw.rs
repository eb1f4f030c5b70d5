//! The storms that a test can ask for: their kinds of fault, and the hosts that these hit.

use std::rc::Rc;
use std::time::Duration;

use super::at_disk_call::{AtDiskCall, Crash};
use super::planned::Planned;
use super::storm::Storm;
use super::tell::mistake;
use super::{Sim, TEST};
use crate::base::Stream;
use crate::harness::fault::Step;
use crate::harness::inject::kinds::REGISTRY;
use crate::harness::link::{Direction, Latency};
use crate::harness::value::{Odds, Span};

/// A kind of fault that a storm can inject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the functions of the same names tell what they do")]
pub enum Kind {
    Kill,
    PowerLoss,
    Freeze,
    Partition,
    PartitionOneWay,
    Isolate,
    SlowLink,
    LossyLink,
    ResetConnections,
    DiskStall,
}

impl Kind {
    /// The kinds of [`Sim::storm`]. [`Sim::full_storm`] draws more.
    pub const ALL: [Self; 10] = [
        Self::Kill,
        Self::PowerLoss,
        Self::Freeze,
        Self::Partition,
        Self::PartitionOneWay,
        Self::Isolate,
        Self::SlowLink,
        Self::LossyLink,
        Self::ResetConnections,
        Self::DiskStall,
    ];
}

/// How a kind is drawn: from a host with a program, any other host, a number from 1 to 100 and a duration.
type Draw = fn(String, String, u64, Span) -> Step;

/// Each kind with its name for the generator.
const KINDS: [(Kind, &str, Draw); 10] = [
    (Kind::Kill, "kill", |target, _, _, restart_after| Step::Kill { target, restart_after }),
    (Kind::PowerLoss, "power_loss", |target, _, _, restart_after| Step::PowerLoss { target, restart_after }),
    (Kind::Freeze, "freeze", |target, _, _, lasting| Step::Freeze { target, lasting }),
    (Kind::Partition, "partition", |from, to, _, lasting| partition(from, Some(to), Direction::Both, lasting)),
    (Kind::PartitionOneWay, "partition_one_way", |from, to, _, lasting| {
        partition(from, Some(to), Direction::Out, lasting)
    }),
    (Kind::Isolate, "isolate", |from, _, _, lasting| partition(from, None, Direction::Both, lasting)),
    (Kind::SlowLink, "slow_link", |from, to, strength, lasting| Step::Degrade {
        from,
        to,
        latency: Some(Latency::Const(Span::millis(strength * 5))),
        loss: None,
        lasting,
    }),
    (Kind::LossyLink, "lossy_link", |from, to, strength, lasting| Step::Degrade {
        from,
        to,
        latency: None,
        loss: Some(Odds { num: strength.div_ceil(2), den: 100 }),
        lasting,
    }),
    (Kind::ResetConnections, "reset_connections", |from, to, _, _| Step::ResetConnections { from, to }),
    (Kind::DiskStall, "disk_stall", |target, _, _, lasting| Step::DiskStall { target, lasting }),
];

const fn partition(from: String, to: Option<String>, direction: Direction, lasting: Span) -> Step {
    Step::Partition { from, to, direction, lasting }
}

/// Small services recover faster than the cache, so their storms are denser.
const DENSITY: u32 = 5;
/// By seed: of two crashes, so many wait for a disk call.
const AIMED: [u64; 4] = [0, 0, 1, 2];

/// The hosts that a storm can hit.
#[derive(Clone)]
struct Targets {
    /// Those that run a program.
    servers: Vec<String>,
    /// The other ends of links. Clients are cut off too, but not stopped.
    peers: Vec<String>,
    has_test: bool,
}

impl Targets {
    /// The test's own host is a peer while a call runs on it, and always in a `full` storm.
    fn of(sim: &Sim, full: bool) -> Self {
        let test_is_peer = full || sim.client_hosts().iter().any(|name| name == TEST);
        let hosts = sim.hosts.borrow();
        let with_program = hosts.iter().filter(|(_, host)| host.program.is_some());
        let mut servers: Vec<String> = with_program.map(|(name, _)| name.clone()).collect();
        if sim.storms.borrow().spares_majority {
            // The minority is the same for the whole run, because a server needs time to recover after its fault has ended.
            sim.seed.stream("minority", 0).shuffle(&mut servers);
            servers.truncate(servers.len().saturating_sub(1) / 2);
        }

        Self {
            servers,
            peers: hosts.keys().filter(|name| test_is_peer || *name != TEST).cloned().collect(),
            has_test: hosts.contains_key(TEST),
        }
    }

    fn peer(&self, of: &str, rng: &mut Stream) -> Option<String> {
        let others: Vec<&String> = self.peers.iter().filter(|peer| *peer != of).collect();
        rng.pick(&others).map(|peer| (*peer).clone()).or_else(|| self.has_test.then(|| TEST.into()))
    }

    fn draw(&self, kind: &str, rng: &mut Stream, lasting: Span, aimed: u64) -> Option<Planned> {
        let host = rng.pick(&self.servers)?.clone();
        let Some((kind, _, draw)) = KINDS.iter().find(|(_, known, _)| *known == kind) else {
            return Planned::draw(kind, host, |of, rng| self.peer(of, rng), lasting, rng);
        };
        let (peer, strength) = (self.peer(&host, rng), rng.range(1..=100));
        match (kind, rng.ratio(aimed, 2)) {
            (Kind::Kill, true) => Some(Planned::AtDiskCall(Crash::Kill, AtDiskCall::draw(host, lasting, rng))),
            (Kind::PowerLoss, true) => {
                Some(Planned::AtDiskCall(Crash::PowerLoss, AtDiskCall::draw(host, lasting, rng)))
            }
            _ => {
                let mut step = Planned::Step(draw(host, peer.clone().unwrap_or_default(), strength, lasting));
                (step.hosts_mut().1.is_none() || peer.is_some()).then_some(step)
            }
        }
    }

    /// Gives the hosts that were added since `drawn` their chance. Only a `full` storm stops later servers.
    fn aim(&self, drawn: &Self, full: bool, fault: &mut Planned, rng: &mut Stream) {
        let (Some(target), peer) = fault.hosts_mut() else { return };
        if let Some(server) = rng.pick(&self.servers).filter(|_| full && self.servers != drawn.servers) {
            target.clone_from(server);
        }
        if let Some(peer) = peer.filter(|_| self.peers != drawn.peers)
            && let Some(other) = self.peer(target, rng)
        {
            *peer = other;
        }
    }
}

/// A storm's `own` kinds, and then the others of the registry. Ends the test if one of `names` is none of them.
fn kinds(own: &[&'static str], names: &[&str]) -> Vec<&'static str> {
    let others = REGISTRY.iter().map(|kind| kind.name).filter(|name| !own.contains(name));
    let kinds: Vec<&str> = own.iter().copied().chain(others).collect();
    if let Some(unknown) = names.iter().find(|name| !kinds.contains(name)) {
        mistake(&format!("a storm has no fault `{unknown}`; it has: {}", kinds.join(", ")));
    }
    kinds
}

impl Sim {
    /// Starts a storm: random faults on the hosts that run a program, and on their links. All of them end within `lasts`. This call does
    /// not advance time.
    ///
    /// It draws the kinds of [`Kind`], and `disk_error`, `disk_full`, `clock_jump` and `terminate`. A program may exit or panic with the
    /// error of such a disk fault; it restarts a second later.
    pub fn full_storm(&self, lasts: Duration) {
        self.full_storm_without(&[], lasts);
    }

    /// As [`Self::full_storm`], without the kinds of these names, such as `"clock_jump"` or `"power_loss"`.
    pub fn full_storm_without(&self, names: &[&str], lasts: Duration) {
        self.storm_on_hosts(&Self::kinds_without(&KINDS.map(|(_, name, _)| name), names), lasts, true);
    }

    /// As [`Self::full_storm`], with the kinds of these names only. It also knows those that no other storm draws: `"connect_fails"`,
    /// `"disk_read_only"`, `"dns"` and `"hold"`.
    pub fn storm_named(&self, names: &[&str], lasts: Duration) {
        self.storm_on_hosts(&Self::kinds_named(&KINDS.map(|(_, name, _)| name), names), lasts, true);
    }

    /// A storm's `own` kinds and the default ones of the registry, without those of these names.
    #[doc(hidden)]
    pub fn kinds_without(own: &[&'static str], names: &[&str]) -> Vec<&'static str> {
        let on_request = |name: &&str| REGISTRY.iter().any(|kind| kind.name == *name && kind.on_request);
        kinds(own, names).into_iter().filter(|name| !names.contains(name) && !on_request(name)).collect()
    }

    /// Of a storm's `own` kinds and of the registry, those of these names.
    #[doc(hidden)]
    pub fn kinds_named(own: &[&'static str], names: &[&str]) -> Vec<&'static str> {
        kinds(own, names).into_iter().filter(|name| names.contains(name)).collect()
    }

    /// As [`Self::full_storm`], with the kinds of [`Kind`] only. It stops no host that is added later.
    pub fn storm(&self, lasts: Duration) {
        self.storm_of(&Kind::ALL, lasts);
    }

    /// A storm of these kinds only. Each seed uses a random subset of them.
    pub fn storm_of(&self, kinds: &[Kind], lasts: Duration) {
        let chosen = KINDS.iter().filter(|(kind, ..)| kinds.contains(kind));
        self.storm_on_hosts(&chosen.map(|(_, name, _)| *name).collect::<Vec<_>>(), lasts, false);
    }

    /// The hosts without a program or a container on which a client runs now.
    pub(super) fn client_hosts(&self) -> Vec<String> {
        let mut names = Vec::new();
        for (name, host) in self.hosts.borrow().iter() {
            let serves = host.program.is_some() || !host.containers.is_empty();
            if !serves && host.clients.iter().any(|client| self.lab.world.running(*client)) {
                names.push(name.clone());
            }
        }
        names
    }

    fn storm_on_hosts(&self, kinds: &[&'static str], lasts: Duration, full: bool) {
        let targets = Targets::of(self, full);
        if targets.servers.is_empty() {
            mistake("a storm needs hosts: add a server before it, with `guest::server` or `sim.host`");
        }
        let (drawn, aimed) = (targets.clone(), self.seed.stream("aimed", 0).pick(&AIMED).copied().unwrap_or_default());
        self.start_storm(Storm {
            kinds,
            lasts,
            density: DENSITY,
            draw: &|kind, rng, lasting| targets.draw(kind, rng, lasting, aimed),
            aim: Rc::new(move |sim, fault, rng| Targets::of(sim, full).aim(&drawn, full, fault, rng)),
            injector: Rc::new(|_, step| Some(step)),
            on_pods: false,
        });
    }
}
