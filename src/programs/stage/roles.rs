//! Follows which host has each role, by the lines that the hosts log, by a command that runs on each, or by a workload.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::Exit;
use stormglass_kernel::runtime::matches;
use stormglass_kernel::settings::Capture;
use stormglass_lab::__private::Words;
use stormglass_lab::Sim;
use stormglass_lab::base::{ProcessId, SimTime};
use stormglass_lab::sim::{Client, mistake};

use super::{Stage, kernel};
use crate::scenario::Role;

/// After the setup, the faults wait at most so long until each role has a host.
const FIRST_HOLDER_WITHIN: Duration = Duration::from_secs(30);
/// A command that has not ended after so many periods has failed.
const PERIODS_PER_COMMAND: u32 = 5;
/// Between two looks at the commands.
const TICK: Duration = Duration::from_millis(100);
/// Without a fault, a role does not move on this soon. Two hosts that log its line so closely both claim it.
const CLAIMED_TOGETHER: Duration = Duration::from_secs(1);

/// A host that has taken a role.
#[derive(Clone)]
pub struct Takeover {
    pub role: String,
    pub host: String,
    pub at: SimTime,
    /// The process that has logged the line. The role ends with it.
    process: Option<ProcessId>,
}

#[derive(Default)]
pub struct Roles {
    /// All of them, in their order.
    takeovers: RefCell<Vec<Takeover>>,
    /// By role: who has it now, the latest last. A log line gives a role to one host, and a command to any number.
    holders: RefCell<BTreeMap<String, Vec<Holder>>>,
    /// By role: the first time that several hosts had it at once, by their answers.
    overlaps: RefCell<BTreeMap<String, Overlap>>,
}

struct Holder {
    takeover: Takeover,
    last_answer: SimTime,
    /// The time of the answer before the last one. The last question was asked after it, so the host still had the role then.
    confirmed_until: Option<SimTime>,
}

struct Overlap {
    /// When the second host took the role.
    at: SimTime,
    hosts: BTreeSet<String>,
}

/// Whether two hosts have surely had a role at the same time. After a failover, the old holder's last answer may only be out of date.
fn have_overlapped(holders: &[Holder]) -> bool {
    let has_outlasted = |holder: &Holder, other: &Holder| holder.confirmed_until >= Some(other.takeover.at);

    for (place, holder) in holders.iter().enumerate() {
        if holders[..place].iter().any(|other| has_outlasted(holder, other) && has_outlasted(other, holder)) {
            return true;
        }
    }
    false
}

/// A role's command on one host.
struct Probe {
    began: Duration,
    /// None once it has ended.
    client: Option<Client<Exit>>,
}

impl Roles {
    fn give(&self, takeover: Takeover, is_exclusive: bool) {
        let mut holders = self.holders.borrow_mut();
        let holders = holders.entry(takeover.role.clone()).or_default();
        let is_same =
            |holder: &&mut Holder| holder.takeover.host == takeover.host && holder.takeover.process == takeover.process;
        if let Some(holder) = holders.iter_mut().find(is_same) {
            holder.confirmed_until = Some(holder.last_answer);
            holder.last_answer = takeover.at;
            return;
        }

        if is_exclusive {
            holders.clear();
        }
        holders.push(Holder { takeover: takeover.clone(), last_answer: takeover.at, confirmed_until: None });
        self.takeovers.borrow_mut().push(takeover);
    }

    /// Takes the answer of a host to the question whether it has a role.
    pub fn set(&self, role: &str, host: &str, has_role: bool, at: SimTime) {
        if has_role {
            self.give(Takeover { role: role.into(), host: host.into(), at, process: None }, false);
            self.note_overlap(role);
        } else {
            self.take_from(role, host);
        }
    }

    fn note_overlap(&self, role: &str) {
        let holders = &self.holders.borrow()[role];

        // The report names all who claim the role, although some have not confirmed it yet.
        if have_overlapped(holders) {
            let hosts = holders.iter().map(|holder| holder.takeover.host.clone()).collect();
            let at = holders[1].takeover.at;
            self.overlaps.borrow_mut().entry(role.into()).or_insert(Overlap { at, hosts });
        }
    }

    fn take_from(&self, role: &str, host: &str) {
        if let Some(holders) = self.holders.borrow_mut().get_mut(role) {
            holders.retain(|holder| holder.takeover.host != host);
        }
    }

    pub fn holder(&self, sim: &Sim, role: &str) -> Option<String> {
        let is_alive = |holder: &&Takeover| holder.process.is_none_or(|process| sim.lab().world.running(process));
        let holders = self.holders.borrow();
        Some(holders.get(role)?.iter().map(|holder| &holder.takeover).rfind(is_alive)?.host.clone())
    }

    /// The hosts that have logged the line of a role before this time, if they cannot have had the role in turn.
    fn claimed_together(&self, role: &str, before: SimTime) -> Option<BTreeSet<String>> {
        let takeovers = self.takeovers.borrow();
        let claims = Vec::from_iter(takeovers.iter().filter(|takeover| takeover.role == role && takeover.at < before));
        let hosts = BTreeSet::from_iter(claims.iter().map(|claim| claim.host.clone()));

        let is_close =
            |pair: &[&Takeover]| pair[0].host != pair[1].host && pair[1].at.since(pair[0].at) < CLAIMED_TOGETHER;
        (hosts.len() > 2 || claims.windows(2).any(is_close)).then_some(hosts)
    }

    /// If several hosts have a role now: when the latest of them took it.
    pub fn shared_since(&self, role: &str) -> Option<SimTime> {
        match &self.holders.borrow().get(role)?[..] {
            [_, .., latest] => Some(latest.takeover.at),
            _ => None,
        }
    }

    pub fn takeovers(&self) -> Vec<Takeover> {
        self.takeovers.borrow().clone()
    }
}

/// A pod knows itself by its name without the namespace.
fn with_host(text: &str, host: &str) -> String {
    text.replace("$(HOSTNAME)", host.split('.').next().unwrap_or(host))
}

impl Stage {
    /// Call it before any server runs.
    pub(super) fn follow_roles(self: &Rc<Self>, sim: &Sim) {
        for (name, role) in self.scenario.roles.clone().into_iter().filter(|(_, role)| !role.is_asked()) {
            let Some(says) = role.says.clone() else {
                let stage = self.clone();
                sim.after(TICK, move |sim| stage.probe(sim, name, BTreeMap::new()));
                continue;
            };

            let stage = self.clone();
            let world = sim.lab().world.clone();
            kernel(sim).watch_output(move |host, line| {
                let host = world.host_name(host);
                if role.can_be_on(&host) && matches(&format!("*{}*", with_host(&says, &host)), line) {
                    let takeover =
                        Takeover { role: name.clone(), host, at: world.world_now(), process: world.process() };
                    stage.roles.give(takeover, true);
                }
            });
        }
    }

    /// The servers that can have a role now.
    pub fn candidates(&self, role: &Role) -> Vec<String> {
        self.servers().into_iter().filter(|host| role.can_be_on(host)).collect()
    }

    fn probe(self: Rc<Self>, sim: &Sim, name: String, mut probes: BTreeMap<String, Probe>) {
        let role = &self.scenario.roles[&name];
        let world = &sim.lab().world;

        for (host, probe) in &mut probes {
            let is_late = sim.now() - probe.began >= role.period() * PERIODS_PER_COMMAND;
            let Some(client) = probe.client.take_if(|client| is_late || !world.running(client.process())) else {
                continue;
            };

            world.kill(client.process());
            self.roles.set(&name, host, client.take() == Some(Exit::Code(0)), sim.lab().now());
        }
        probes.retain(|_, probe| probe.client.is_some() || sim.now() < probe.began + role.period());

        let candidates = self.candidates(role);
        for gone in self.roles.takeovers().iter().filter(|old| old.role == name && !candidates.contains(&old.host)) {
            self.roles.take_from(&name, &gone.host);
        }
        for host in candidates {
            probes.entry(host).or_insert_with_key(|host| {
                let client = self.start_probe(sim, role, host);
                if client.is_none() {
                    self.roles.take_from(&name, host);
                }
                Probe { began: sim.now(), client }
            });
        }

        let stage = self.clone();
        sim.after(TICK, move |sim| stage.probe(sim, name, probes));
    }

    fn start_probe(&self, sim: &Sim, role: &Role, host: &str) -> Option<Client<Exit>> {
        let place = self.place(host).filter(|_| !self.is_container(host) || self.incarnation(sim, host).is_some())?;
        let command = match role.command.as_ref()? {
            Words::Text(text) => Words::Text(with_host(text, host)),
            Words::List(words) => Words::List(words.iter().map(|word| with_host(word, host)).collect()),
        };

        let words = place.words(sim, &command).unwrap_or_else(|why| mistake(&format!("roles: {why}")));
        place.start(sim, words, &Rc::new(Capture { quiet: true, ..Capture::default() })).ok()
    }

    /// Lets time pass until each role has a host, and warns of one that has none.
    pub fn wait_for_roles(&self, sim: &Sim) {
        for (name, role) in self.scenario.roles.iter().filter(|(_, role)| role.workload.is_none()) {
            if self.candidates(role).is_empty() {
                mistake(&format!("roles, `{name}`: no pod matches `on`; there are: {}", self.servers().join(", ")));
            }

            let deadline = sim.now() + FIRST_HOLDER_WITHIN;
            while self.roles.holder(sim, name).is_none() && sim.now() < deadline {
                sim.run_for(TICK);
            }
            if self.roles.holder(sim, name).is_none() {
                let advice = match (&role.says, &role.command) {
                    (Some(_), _) => "check its `says`",
                    (_, Some(_)) => "check its `command`",
                    _ => "its hosts do not answer the simulator, so give it `says` or `command`",
                };
                sim.reporter().warn(format!("no host has the role `{name}` after the setup; {advice}"));
            }
        }
    }

    /// From now on, a service stays down for good if another one takes one of these roles from it while it is down.
    pub fn keep_deposed_down(self: Rc<Self>, sim: &Sim, roles: BTreeSet<String>) {
        let Some(services) = self.services.get().filter(|_| !roles.is_empty()) else { return };

        for role in &roles {
            let takeovers = Vec::from_iter(self.roles.takeovers().into_iter().filter(|own| own.role == *role));
            if let [.., deposed, holder] = &takeovers[..]
                && deposed.host != holder.host
                && services.end_if_down(&deposed.host)
            {
                self.deposed.borrow_mut().insert(deposed.host.clone());
            }
        }
        sim.after(TICK, move |sim| self.keep_deposed_down(sim, roles));
    }

    pub fn is_deposed(&self, host: &str) -> bool {
        self.deposed.borrow().contains(host)
    }

    pub fn has_deposed_server(&self) -> bool {
        !self.deposed.borrow().is_empty()
    }

    /// A warning for each role that several hosts have had at once.
    pub fn role_warnings(&self, sim: &Sim) -> Vec<String> {
        let first_fault = sim.reporter().past_faults().iter().map(|fault| fault.from).min().unwrap_or(SimTime::NEVER);
        let list = |hosts: &BTreeSet<String>| Vec::from_iter(hosts.iter().map(String::as_str)).join(", ");

        let mut warnings = Vec::new();
        for (name, role) in &self.scenario.roles {
            let start = format!("several hosts had the role `{name}` at once");
            let effect = "a fault on that role hits the host that took it last";

            if let Some(overlap) = self.roles.overlaps.borrow().get(name) {
                let advice = if role.command.is_some() { ", so check its `command`" } else { "" };
                if overlap.at <= first_fault {
                    warnings.push(format!("{start} without a fault ({}); {effect}{advice}", list(&overlap.hosts)));
                } else {
                    warnings.push(format!("{start} after a fault; {effect}"));
                }
            } else if let Some(hosts) = self.roles.claimed_together(name, first_fault).filter(|_| role.says.is_some()) {
                warnings.push(format!("{start} without a fault ({}); {effect}, so check its `says`", list(&hosts)));
            }
        }
        warnings
    }

    /// The host that a role or a pattern stands for now. A container's name after it stays.
    pub fn resolve(&self, sim: &Sim, target: &str) -> Result<String, String> {
        let (name, container) = target.split_at(target.find('/').unwrap_or(target.len()));

        let host = if self.scenario.roles.contains_key(name) {
            self.roles
                .holder(sim, name)
                .ok_or_else(|| format!("no host had the role `{name}` at {:.3}", sim.lab().now()))?
        } else if name.contains('*') {
            self.running_pod_named(sim, name)
                .ok_or_else(|| format!("no pod matched `{name}` at {:.3}", sim.lab().now()))?
        } else {
            name.into()
        };
        Ok(host + container)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a host's answer, one each second: `a` has the role, and `!a` does not.
    fn has_overlap(answers: &str) -> bool {
        let roles = Roles::default();
        for (answer, second) in answers.split(' ').zip(0..) {
            roles.set("leader", answer.trim_start_matches('!'), !answer.starts_with('!'), SimTime::from_secs(second));
        }
        roles.overlaps.into_inner().contains_key("leader")
    }

    #[test]
    fn only_hosts_that_both_keep_a_role_have_it_at_once() {
        assert!(has_overlap("a b a b a"));
        assert!(has_overlap("a a a b a b a"));

        // The old holder answers late, or not at all for a while.
        assert!(!has_overlap("a a b a b !a b b"));
        assert!(!has_overlap("a a a b b b b !a"));
    }
}
