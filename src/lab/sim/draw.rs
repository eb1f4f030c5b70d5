//! The storms that a test can ask for: their kinds of fault, and the hosts that these hit.

use std::rc::Rc;
use std::time::Duration;

use super::at_disk_call::draw_calls;
use super::shapes::Cast;
use super::step::{Act, Detail, StepKind};
use super::storm::Storm;
use super::tell::mistake;
use super::{Sim, TEST};
use crate::base::Stream;
use crate::harness::inject::kinds::degrade::Degrade;
use crate::harness::inject::kinds::disk_stall::DiskStall;
use crate::harness::inject::kinds::freeze::Freeze;
use crate::harness::inject::kinds::kill::Kill;
use crate::harness::inject::kinds::partition::Partition;
use crate::harness::inject::kinds::power_loss::PowerLoss;
use crate::harness::inject::kinds::reset_connections::ResetConnections;
use crate::harness::link::{Direction, Latency};
use crate::harness::step_kinds::{Drawn, Needs};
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

/// Each kind with its name for the generator.
const KINDS: [(Kind, &str); 10] = [
    (Kind::Kill, "kill"),
    (Kind::PowerLoss, "power_loss"),
    (Kind::Freeze, "freeze"),
    (Kind::Partition, "partition"),
    (Kind::PartitionOneWay, "partition_one_way"),
    (Kind::Isolate, "isolate"),
    (Kind::SlowLink, "slow_link"),
    (Kind::LossyLink, "lossy_link"),
    (Kind::ResetConnections, "reset_connections"),
    (Kind::DiskStall, "disk_stall"),
];

/// A fault on a host with a program; none if it needs a peer and has none. `strength` is a number from 1 to 100.
fn fault_of(kind: Kind, host: String, peer: Option<String>, strength: u64, lasting: Span) -> Option<Act> {
    let lasting = Some(lasting);
    let on_link = |act: Act| Some(Act { to: Some(peer?), ..act });

    match kind {
        Kind::Kill => Some(Act::on_host(&Kill {}, host, lasting)),
        Kind::PowerLoss => Some(Act::on_host(&PowerLoss {}, host, lasting)),
        Kind::Freeze => Some(Act::on_host(&Freeze {}, host, lasting)),
        Kind::DiskStall => Some(Act::on_host(&DiskStall {}, host, lasting)),
        Kind::Isolate => Some(Act::on_host(&Partition {}, host, lasting)),
        Kind::Partition => on_link(Act::on_host(&Partition {}, host, lasting)),
        Kind::PartitionOneWay => {
            on_link(Act { direction: Direction::Out, ..Act::on_host(&Partition {}, host, lasting) })
        }
        Kind::ResetConnections => on_link(Act::on_host(&ResetConnections {}, host, None)),
        Kind::SlowLink => {
            let latency = Some(Latency::Const(Span::millis(strength * 5)));
            on_link(Act::on_host(&Degrade { latency, loss: None, burst: None }, host, lasting))
        }
        Kind::LossyLink => {
            let loss = Some(Odds { num: strength.div_ceil(2), den: 100 });
            on_link(Act::on_host(&Degrade { latency: None, loss, burst: None }, host, lasting))
        }
    }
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
    /// Those of the peers on which something runs now.
    busy: Vec<String>,
    /// Whether a call may begin on the test's host at any time. A scenario of executables makes none.
    expects_calls: bool,
    has_test: bool,
}

impl Targets {
    /// The test's own host is a peer while a call runs on it, and always in a `full` storm.
    fn of(sim: &Sim, full: bool) -> Self {
        let clients = sim.client_hosts();
        let test_is_peer = full || clients.iter().any(|name| name == TEST);
        let hosts = sim.hosts.borrow();
        let with_program = hosts.iter().filter(|(_, host)| host.program.is_some());
        let mut servers: Vec<String> = with_program.map(|(name, _)| name.clone()).collect();

        let busy = [servers.clone(), clients].concat();
        servers.retain(|server| !sim.storms.borrow().spares(server));

        if sim.storms.borrow().spares_majority {
            // The minority is the same for the whole run, because a server needs time to recover after its fault has ended.
            sim.seed.stream("minority", 0).shuffle(&mut servers);
            servers.truncate(servers.len().saturating_sub(1) / 2);
        }

        Self {
            servers,
            peers: hosts.keys().filter(|name| test_is_peer || *name != TEST).cloned().collect(),
            busy,
            expects_calls: sim.storms.borrow().stage.is_none(),
            has_test: hosts.contains_key(TEST),
        }
    }

    fn peer(&self, of: &str, rng: &mut Stream) -> Option<String> {
        let others: Vec<&String> = self.peers.iter().filter(|peer| *peer != of).collect();
        rng.pick(&others).map(|peer| (*peer).clone()).or_else(|| self.has_test.then(|| TEST.into()))
    }

    fn draw(&self, kind: &str, rng: &mut Stream, lasting: Span, aimed: u64) -> Option<Act> {
        let host = rng.pick(&self.servers)?.clone();
        let Some((kind, _)) = KINDS.iter().find(|(_, known)| *known == kind) else {
            return Act::draw(kind, host, |of, rng| self.peer(of, rng), lasting, rng);
        };

        let peer = self.peer(&host, rng);
        let strength = rng.range(1..=100);
        let at_disk_call = match (kind, rng.ratio(aimed, 2)) {
            (Kind::Kill, true) => Detail::KillAtDiskCall { calls: draw_calls(rng), only: None },
            (Kind::PowerLoss, true) => Detail::PowerLossAtDiskCall { calls: draw_calls(rng), only: None },
            _ => return fault_of(*kind, host, peer, strength, lasting),
        };
        Some(Act::new(at_disk_call, host, Some(lasting)))
    }

    /// Gives the hosts that were added since `drawn` their chance. Only a `full` storm stops later servers.
    fn aim(&self, drawn: &Self, full: bool, fault: &mut Act, rng: &mut Stream) {
        if let Some(server) = rng.pick(&self.servers).filter(|_| full && self.servers != drawn.servers) {
            fault.target.clone_from(server);
        }
        if let Some(peer) = fault.to.as_mut().filter(|_| self.peers != drawn.peers)
            && let Some(other) = self.peer(&fault.target, rng)
        {
            *peer = other;
        }

        let may_meet_call = self.expects_calls && fault.lasting.is_some();
        let is_idle = |peer: &String| !(self.busy.contains(peer) || peer == TEST && may_meet_call);
        if let Some(peer) = fault.to.as_mut().filter(|peer| full && is_idle(peer)) {
            let others = Vec::from_iter(self.busy.iter().filter(|other| **other != fault.target));
            if let Some(other) = rng.pick(&others) {
                peer.clone_from(other);
            }
        }
    }

    fn cast(&self, sim: &Sim) -> Cast {
        let is_server =
            |name: &String| sim.with(name, |host| host.program.is_some()) && !sim.storms.borrow().spares(name);
        let (servers, clients): (Vec<String>, _) = self.peers.iter().cloned().partition(is_server);

        Cast { exposed: self.servers.clone(), machines: servers.clone(), servers, clients }
    }
}

/// A storm's `own` kinds, and then the others of the registry. Ends the test if one of `names` is none of them.
fn kinds(own: &[&'static str], names: &[&str]) -> Vec<&'static str> {
    let fits_any_host = |kind: &&StepKind| kind.needs == Needs::Hosts && kind.drawn != Drawn::Never;
    let others = StepKind::all().iter().filter(fits_any_host).map(|kind| kind.name).filter(|name| !own.contains(name));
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
    /// It draws the kinds of [`Kind`], and `disk_error`, `disk_full`, `clock_jump`, `terminate` and `slow_cpu`. A program may exit or panic with the
    /// error of such a disk fault; it restarts a second later.
    ///
    /// Most seeds get one to three long faults, and the others many short ones. A partition may split the servers into groups, and a
    /// crash may hit all of them at once.
    pub fn full_storm(&self, lasts: Duration) {
        self.full_storm_without(&[], lasts);
    }

    /// As [`Self::full_storm`], without the kinds of these names, such as `"clock_jump"` or `"power_loss"`.
    pub fn full_storm_without(&self, names: &[&str], lasts: Duration) {
        self.storm_on_hosts(&Self::kinds_without(&KINDS.map(|(_, name)| name), names), names, lasts, true);
    }

    /// As [`Self::full_storm`], with the kinds of these names only. It also knows those that no other storm draws: `"clock_step"`,
    /// `"connect_fails"`, `"disk_read_only"`, `"dns"`, `"hold"` and `"restore_volumes"`.
    pub fn storm_named(&self, names: &[&str], lasts: Duration) {
        self.expect_kinds(names);
        self.storm_on_hosts(&Self::kinds_named(&KINDS.map(|(_, name)| name), names), &[], lasts, true);
    }

    /// Lets each later full storm, also that of a cluster, draw these kinds too. With `"clock_step"`, some steps of clocks stay after the storm.
    pub fn add_to_storms(&self, names: &[&str]) {
        self.expect_kinds(names);
        self.storms.borrow_mut().more_kinds.extend(Self::kinds_named(&[], names));
    }

    /// Notes that the user has named these kinds for a storm. A plan and an enumeration draw nothing, and so owe nothing.
    #[doc(hidden)]
    pub fn expect_kinds(&self, names: &[&str]) {
        let storms = &mut *self.storms.borrow_mut();

        if storms.replay.is_none() && storms.enumerated.is_none() {
            storms.named_kinds.extend(names.iter().map(|name| StepKind::name_of_form(name).to_owned()));
        }
    }

    /// A storm's `own` kinds and the default ones of the registry, without those of these names.
    #[doc(hidden)]
    pub fn kinds_without(own: &[&'static str], names: &[&str]) -> Vec<&'static str> {
        let on_request = |name: &&str| StepKind::named(name).is_some_and(StepKind::is_on_request);
        kinds(own, names).into_iter().filter(|name| !names.contains(name) && !on_request(name)).collect()
    }

    /// Of a storm's `own` kinds and of the registry, those of these names.
    #[doc(hidden)]
    pub fn kinds_named(own: &[&'static str], names: &[&str]) -> Vec<&'static str> {
        kinds(own, names).into_iter().filter(|name| names.contains(name)).collect()
    }

    /// As [`Self::full_storm`], with the kinds of [`Kind`] only. It stops no host that is added later.
    pub fn storm(&self, lasts: Duration) {
        self.storm_on_hosts(&KINDS.map(|(_, name)| name), &[], lasts, false);
    }

    /// A storm of these kinds only. Each seed uses a random subset of them.
    pub fn storm_of(&self, kinds: &[Kind], lasts: Duration) {
        let chosen = KINDS.iter().filter(|(kind, ..)| kinds.contains(kind));
        let names = Vec::from_iter(chosen.map(|(_, name)| *name));

        self.expect_kinds(&names);
        self.storm_on_hosts(&names, &[], lasts, false);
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

    fn storm_on_hosts(&self, kinds: &[&'static str], left_out: &[&str], lasts: Duration, full: bool) {
        let targets = Targets::of(self, full);
        if targets.servers.is_empty() && !kinds.is_empty() {
            mistake("a storm needs hosts: add a server before it, with `guest::server` or `sim.host`");
        }

        // Written steps run as a storm that draws nothing, also once every server has done its job.
        let full = full && !targets.servers.is_empty();
        let (drawn, aimed) = (targets.clone(), self.seed.stream("aimed", 0).pick(&AIMED).copied().unwrap_or_default());
        self.start_storm(Storm {
            cast: full.then(|| targets.cast(self)),
            kinds,
            left_out,
            lasts,
            density: DENSITY,
            draw: &|kind, rng, lasting| targets.draw(kind, rng, lasting, aimed),
            aim: Rc::new(move |sim, fault, rng| Targets::of(sim, full).aim(&drawn, full, fault, rng)),
            carrier: None,
            on_pods: false,
        });
    }
}
