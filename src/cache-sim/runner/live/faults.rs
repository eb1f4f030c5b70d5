//! The faults of a live run: signals to masters and workers, and rules of the proxy. Every other one is skipped, with the reason.

use stormglass_cache_serve::child::Signal;

use super::Live;
use super::proxy::{self, CLIENTS};
use crate::base::{HostId, SimTime, lock};
use crate::deployment::cluster::{Cluster, Life};
use crate::faults::{self, Faults};
use crate::harness::inject::ledger::Ledger;
use crate::harness::inject::{Aim, Begun, Injector, Ledgered, Rule, Subject, Way};
use crate::oracle::fault_ledger::Effect;
use crate::runner::{Runner, System};
use crate::scenario::{Fault, Role};
use crate::world::disk::DiskId;
use crate::world::lab::Lab;

/// Real processes as faults reach them. Each member has a host of its own number.
struct Site<'a, 'r> {
    live: &'a mut Live<'r>,
    cluster: &'a mut Cluster,
    faults: &'a mut Faults,
}

impl Site<'_, '_> {
    fn signal(&mut self, member: usize, signal: Signal) -> bool {
        self.live.processes.running[member].as_mut().is_some_and(|process| process.child.signal(signal))
    }

    /// The names by which the proxy knows the two ends; none if the link passes no proxy.
    fn link(&self, way: Way) -> Option<(String, String)> {
        let name = |host: HostId| match &self.cluster.members[host.0 as usize].plan {
            plan if plan.role == Role::Fuse => Some(CLIENTS.to_owned()),
            plan => has_process(plan.role).then(|| plan.name.clone()),
        };
        name(way.from).zip(name(way.to)).filter(|(from, to)| from != to)
    }
}

const fn has_process(role: Role) -> bool {
    matches!(role, Role::Master | Role::Worker)
}

impl Subject for Site<'_, '_> {
    fn injector(&self) -> &Injector {
        &self.faults.injector
    }

    fn lab(&self) -> Option<&Lab> {
        None
    }

    fn now(&self) -> SimTime {
        self.live.now()
    }

    fn name(&self, member: usize) -> String {
        self.cluster.members[member].plan.name.clone()
    }

    fn host(&self, member: usize) -> HostId {
        self.cluster.members[member].host
    }

    fn disks(&self, _: usize) -> Vec<DiskId> {
        Vec::new()
    }

    fn runs(&self, member: usize) -> bool {
        self.cluster.members[member].running()
    }

    fn generation(&self, member: usize) -> u64 {
        self.cluster.members[member].incarnation.into()
    }

    fn kill(&mut self, member: usize, generation: u64) -> u64 {
        let killed = self.generation(member) == generation && self.signal(member, Signal::KILL);
        if killed {
            self.live.processes.running[member] = None;
            self.cluster.set_life(member, Life::Stopped);
        }
        killed.into()
    }

    fn terminate(&mut self, member: usize) -> u64 {
        let asked = self.signal(member, Signal::TERM);
        self.cluster.members[member].ending |= asked;
        asked.into()
    }

    fn freeze(&mut self, member: usize) -> bool {
        let frozen = self.cluster.members[member].life == Life::Up && self.signal(member, Signal::STOP);
        if frozen {
            self.cluster.set_life(member, Life::Frozen);
        }
        frozen
    }

    fn thaw(&mut self, member: usize, generation: u64) -> u64 {
        if self.generation(member) == generation && self.signal(member, Signal::CONT) {
            self.cluster.set_life(member, Life::Up);
        }
        1
    }

    /// Never called: see [`refusal`].
    fn power_loss(&mut self, _: usize) -> u64 {
        0
    }

    fn start(&mut self, member: usize, generation: u64) {
        if self.generation(member) == generation
            && let Err(error) = self.live.processes.start(self.cluster, member)
        {
            self.live.crashes.push(format!("{} cannot be started: {error}", self.cluster.members[member].plan.name));
        }
    }

    fn impose(&mut self, way: Way, fault: usize, rule: Rule) {
        let latency = if let Rule::Degrade(patch) = rule { patch.latency } else { None };
        let mut rules = lock(&self.live.processes.network.0);
        rules
            .entry(fault)
            .or_insert_with(|| proxy::Rule { ways: Vec::new(), latency, hits: 0 })
            .ways
            .extend(self.link(way));
    }

    fn lift(&mut self, way: Way, fault: usize, _: Rule) -> u64 {
        let (link, mut rules) = (self.link(way), lock(&self.live.processes.network.0));
        let Some(rule) = rules.get_mut(&fault) else { return 0 };
        if let Some(at) = rule.ways.iter().position(|own| Some(own) == link.as_ref()) {
            rule.ways.swap_remove(at);
        }
        let hits = std::mem::take(&mut rule.hits);
        rules.retain(|_, rule| !rule.ways.is_empty());
        hits
    }
}

impl Ledgered for Site<'_, '_> {
    type Effect = Effect;

    fn ledger<R>(&mut self, change: impl FnOnce(&mut Ledger<Effect>) -> R) -> R {
        change(&mut self.faults.ledger)
    }
}

/// Why real processes cannot suffer this fault.
fn refusal(site: &mut Site<'_, '_>, fault: &Fault, aim: &Aim) -> Option<&'static str> {
    let fuses = site.cluster.of(Role::Fuse);
    let some_clients =
        |side: &&Vec<usize>| (1..fuses.len()).contains(&side.iter().filter(|member| fuses.contains(member)).count());
    match fault {
        Fault::Kill(_) | Fault::Terminate(_) | Fault::Freeze(_) => {
            let inside = aim.members.iter().any(|member| !has_process(site.cluster.members[*member].plan.role));
            inside.then_some("clients and under-stores run inside the harness")
        }
        Fault::Degrade(links) if links.loss.is_some() || links.burst.is_some() => Some("a proxy cannot lose segments"),
        Fault::Partition(_) | Fault::Hold(_) | Fault::Degrade(_) => {
            if [&aim.members, &aim.peers].iter().any(some_clients) {
                return Some("all clients share one link");
            }
            let ways = crate::harness::inject::Strike { subject: site, number: 0, aim }.ways();
            ways.into_iter().all(|way| site.link(way).is_none()).then_some("links to under-stores pass no proxy")
        }
        _ if fault.is_remedy() => None,
        _ => Some("live runs have signals, partitions and delays only"),
    }
}

impl<'r> Runner<'_, Live<'r>> {
    fn site(&mut self) -> Site<'_, 'r> {
        Site { live: &mut self.system, cluster: &mut self.cluster, faults: &mut self.faults }
    }

    pub(super) fn inject(&mut self, fault: &Fault) {
        let aim = self.faults.aim(&self.cluster, fault, self.watch.last_leader(), &mut self.chance);
        if let Some(why) = refusal(&mut self.site(), fault, &aim) {
            return self.skip(fault.into(), why);
        }
        if matches!(fault, Fault::Restart(restart) if restart.new_address) {
            self.skip(fault.into(), "a process keeps its address");
        }
        faults::inject(&mut self.site(), fault, &aim, |site, _| {
            aim.members.iter().for_each(|&member| site.start(member, site.generation(member)));
            Begun::default()
        });
        self.note_injected(fault, &aim.members);
    }

    /// Ends what is due.
    pub(super) fn expire(&mut self) {
        let ended = faults::end_due(&mut self.site());
        self.note_ended(&ended);
    }

    /// Ends every fault, and starts whatever does not run.
    pub(super) fn heal_all(&mut self) {
        let members = self.cluster.members.len();
        faults::heal_all(&mut self.site(), members);
    }
}
