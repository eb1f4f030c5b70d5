//! Names and order of the story: hosts that are there, expectations that can be met.
//!
//! Roles such as `leader` are resolved in the run; here only what can never be is refused.

use crate::scenario::Moment;
use std::collections::{BTreeMap, BTreeSet};

use super::{Problem, Problems};
use crate::scenario::diagnostic::closest;
use crate::scenario::step::{LeaderExpect, Step};
use crate::scenario::target::{Role, Target, Targets};
use crate::scenario::world::StoreKind;
use crate::scenario::{Burst, Fault, Latency, Odds, PlannedHost, Scenario};

/// Problems of names: hosts in steps and links that are not in the cluster.
pub fn names(scenario: &Scenario) -> Vec<Problem> {
    let mut found = Problems::default();
    let hosts = Hosts::of(scenario);
    for (i, link) in scenario.spec.links.iter().enumerate() {
        for (side, targets) in [("from", &link.from), ("to", &link.to)] {
            let place = format!("links.{i}.{side}");
            let Some(targets) = targets else { continue };
            hosts.check(&mut found, &place, targets);
            let changing = |t: &&Target| {
                matches!(t, Target::Leader | Target::Follower | Target::Followers | Target::Victim)
                    || t.zone() == Some("leader")
            };
            if let Some(target) = targets.0.iter().find(changing) {
                found.add(&place, format!("`{target}` changes during the run"), "write masters, master/0 or a name");
            }
        }
        if let Some(latency) = &link.latency {
            found.latency(&format!("links.{i}.latency"), latency);
        }
        if let Some(burst) = &link.burst {
            found.burst(&format!("links.{i}.burst"), burst);
        }
        let fine = link.bandwidth.as_ref().is_none_or(|b| b.get() > 0);
        found.unless(fine, &format!("links.{i}.bandwidth"), "the bandwidth must be positive", "write one such as 1Gi");
    }
    for (i, name) in scenario.spec.storm.iter().flat_map(|storm| &storm.faults).enumerate() {
        let fine = Fault::in_storms().chain(Fault::on_request()).all(|known| known != name)
            || Fault::has_target(scenario, name);
        let help = "leave it out, or add its target: `kubernetes`, its `storage_classes`, `under_stores`";
        found.unless(fine, &format!("storm.faults.{i}"), &format!("the scenario has no target for `{name}`"), help);
    }
    let (mut hit, mut typed) = (false, false);
    for (i, step) in scenario.spec.steps.iter().enumerate() {
        let place = format!("steps.{i}.{}", step.name());
        match step {
            Step::Wait(_) => {}
            Step::Moment(moment) => {
                let help = "write a part of a line of the trace, such as `disk sync /journal`";
                found.unless(!moment.says.is_empty(), &format!("{place}.says"), "`says` is empty", help);
                found.unless(moment.after.as_deref() != Some(""), &format!("{place}.after"), "`after` is empty", help);
                found.unless(
                    moment.nth != Some(0),
                    &format!("{place}.nth"),
                    "`nth` is 0",
                    "write 1 for the first line",
                );
                found.unless(
                    moment.delay.is_none() || moment.then.is_some(),
                    &format!("{place}.delay"),
                    "`delay` needs `then`",
                    "write a `wait` before the moment",
                );
                found.unless(
                    moment.crash_state.is_none() || matches!(moment.then.as_deref(), Some(Fault::PowerLoss(_))),
                    &format!("{place}.crash_state"),
                    "`crash_state` needs a `power_loss` in `then`",
                    "leave it out",
                );
                if let Some(path) = &moment.until_rewritten {
                    found.unless(
                        matches!(moment.then.as_deref(), Some(Fault::Freeze(_))),
                        &format!("{place}.until_rewritten"),
                        "`until_rewritten` needs a `freeze` in `then`",
                        "leave it out",
                    );
                    found.unless(
                        path.starts_with('/') || path == Moment::SAME_PATH,
                        &format!("{place}.until_rewritten"),
                        "this is no path",
                        "write a path that begins with `/`, or `same`",
                    );
                }
                if let Some(on) = &moment.on {
                    hosts.check(&mut found, &format!("{place}.on"), on);
                }
            }
            Step::Run(run) => {
                typed = true;
                if let Some(on) = &run.on {
                    hosts.check(&mut found, &format!("{place}.on"), &on.clone().into());
                    let fine = !matches!(on, Target::Member(Role::UnderStore, _) | Target::UnderStores);
                    found.unless(fine, &format!("{place}.on"), "no commands run there", "write a host of the cluster");
                }
            }
            Step::Expect(expect) => {
                let help = "write one of leader, service, live_workers, snapshots_installed, output";
                found.unless(!expect.is_empty(), &place, "nothing is expected", help);
                let fine = typed || expect.output.is_none();
                found.unless(fine, &format!("{place}.output"), "no command was run yet", "put a `run` step before it");
                let compares = matches!(expect.leader, Some(LeaderExpect::Changed | LeaderExpect::Unchanged));
                let help = "write present, or put a fault before it";
                found.unless(hit || !compares, &format!("{place}.leader"), "no fault happened yet", help);
                let lasts = expect.service.is_none() || expect.within.is_some();
                let message = "`service` needs a time window";
                found.unless(lasts, &format!("{place}.service"), message, "add `within`: by when, or for how long");
                let workers = expect.live_workers.unwrap_or(0);
                let there = scenario.runtime.workers();
                let message = format!("{workers} live workers, and the runtime has {there}");
                found.unless(workers <= there, &format!("{place}.live_workers"), &message, "write at most that many");
            }
            Step::Fault(_) => {}
        }
        if let Some(fault) = step.fault() {
            let later = matches!(step, Step::Moment(_)).then(|| format!("{place}.then.{}", fault.name()));
            check_fault(&mut found, &hosts, &later.unwrap_or(place), fault, hit);
            hit |= !fault.is_remedy();
        }
    }
    found.0
}

fn check_fault(found: &mut Problems, hosts: &Hosts, place: &str, fault: &Fault, hit: bool) {
    let key = if fault.link().is_some() { "from" } else { "target" };
    hosts.check(found, &format!("{place}.{key}"), fault.target());
    let victim = fault.target().0.contains(&Target::Victim);
    found.unless(
        hit || !victim,
        &format!("{place}.{key}"),
        "`victim` needs an earlier fault",
        "put a fault before it, or name a host",
    );
    if let Some((to, _)) = fault.link() {
        hosts.check(found, &format!("{place}.to"), &to);
    }
    fault.check(&mut FaultCheck { found, hosts, place });
}

/// Where a kind of fault says what of its fields makes no sense.
pub struct FaultCheck<'a> {
    found: &'a mut Problems,
    hosts: &'a Hosts,
    place: &'a str,
}

impl FaultCheck<'_> {
    /// A problem of all of it, unless it is fine.
    pub fn whole(&mut self, fine: bool, message: &str, help: &str) {
        self.found.unless(fine, self.place, message, help);
    }

    /// A problem of one field.
    pub fn field(&mut self, field: &str, fine: bool, message: &str, help: &str) {
        self.found.unless(fine, &format!("{}.{field}", self.place), message, help);
    }

    /// Odds of nothing.
    pub fn odds(&mut self, field: &str, odds: Odds) {
        self.field(field, odds.num > 0, "the probability must be positive", "write one such as 1/2");
    }

    /// A latency that cannot be.
    pub fn latency(&mut self, field: &str, latency: Option<&Latency>) {
        if let Some(latency) = latency {
            self.found.latency(&format!("{}.{field}", self.place), latency);
        }
    }

    /// Bursts that never begin or end.
    pub fn burst(&mut self, field: &str, burst: Option<&Burst>) {
        if let Some(burst) = burst {
            self.found.burst(&format!("{}.{field}", self.place), burst);
        }
    }

    /// Whether all targets have that role.
    pub fn only(&self, targets: &Targets, role: Role) -> bool {
        targets.0.iter().all(|target| self.hosts.only(target, role))
    }

    /// Whether all targets are nodes, or pods of the cache that stand for their nodes.
    pub(crate) fn on_nodes(&self, targets: &Targets) -> bool {
        targets.0.iter().all(|target| {
            matches!(target, Target::Leader | Target::Follower | Target::Followers | Target::Masters)
                || [Role::Node, Role::Master, Role::Worker].into_iter().any(|role| self.hosts.only(target, role))
        })
    }

    /// Whether the targets are under-stores, and none of them has a server.
    pub(crate) fn only_directory(&self, targets: &Targets) -> bool {
        !targets.0.contains(&Target::Victim)
            && self.only(targets, Role::UnderStore)
            && self.hosts.count(Role::UnderStore) > self.hosts.1.len()
            && self.stores(targets).is_empty()
    }

    /// The kinds of the under-stores among the targets.
    pub fn stores(&self, targets: &Targets) -> Vec<StoreKind> {
        self.hosts.stores(targets)
    }
}

/// The hosts of a cluster, the kinds of its under-stores, and its zones.
struct Hosts(Vec<PlannedHost>, BTreeMap<String, StoreKind>, BTreeSet<String>);

impl Hosts {
    fn of(scenario: &Scenario) -> Self {
        let stores = &scenario.spec.under_stores;
        let zones = scenario.spec.nodes.iter().filter_map(|node| scenario.zone_of(node)).map(str::to_owned).collect();
        Self(
            scenario.hosts(),
            stores
                .iter()
                .filter(|store| !store.is_directory())
                .map(|store| (store.host().to_owned(), store.kind()))
                .collect(),
            zones,
        )
    }

    /// The kinds of the under-stores among the targets.
    fn stores(&self, targets: &Targets) -> Vec<StoreKind> {
        let stores = self.0.iter().filter(|host| host.role == Role::UnderStore);
        let named = |host: &PlannedHost| {
            targets.0.iter().any(|target| match target {
                Target::UnderStores => true,
                Target::Member(Role::UnderStore, index) => host.index == *index,
                Target::Host(name) => host.name == *name,
                _ => false,
            })
        };
        stores.filter(|host| named(host)).filter_map(|host| self.1.get(&host.name).copied()).collect()
    }

    fn count(&self, role: Role) -> usize {
        self.0.iter().filter(|host| host.role == role).count()
    }

    /// Whether a target means hosts of that role only.
    fn only(&self, target: &Target, role: Role) -> bool {
        match target {
            Target::Worker | Target::Workers => role == Role::Worker,
            Target::UnderStores => role == Role::UnderStore,
            Target::Nodes => role == Role::Node,
            Target::Host(_) if target.zone().is_some() => role == Role::Node,
            Target::Victim => true,
            Target::Member(own, _) => *own == role,
            Target::Host(name) => self.0.iter().any(|host| host.name == *name && host.role == role),
            _ => false,
        }
    }

    fn check(&self, found: &mut Problems, place: &str, targets: &Targets) {
        found.unless(!targets.0.is_empty(), place, "no target", "name at least one");
        for (i, target) in targets.0.iter().enumerate() {
            let place = if targets.0.len() > 1 { format!("{place}.{i}") } else { place.to_string() };
            match target {
                Target::Member(role, index) => {
                    let count = self.count(*role);
                    let message = format!("there is no {target}: there are {count} of them");
                    let help = format!("write {role}/0 to {role}/{}", count.saturating_sub(1), role = role.as_str());
                    found.unless((*index as usize) < count, &place, &message, &help);
                }
                Target::Host(_) if target.zone().is_some() => {
                    let zone = target.zone().unwrap_or_default();
                    let fine = self.2.contains(zone) || zone == "leader" && !self.2.is_empty();
                    let help =
                        "give nodes a zone, as in `kubernetes: {nodes: {n1: {zone: a}}}`, and write one of those";
                    found.unless(fine, &place, &format!("no node is in {target}"), help);
                }
                Target::Host(name) if !self.0.iter().any(|host| host.name == *name) => {
                    let mut known: Vec<&str> = Target::words().collect();
                    known.extend(self.0.iter().map(|host| host.name.as_str()));
                    let help = match closest(name, known) {
                        Some(known) => format!("did you mean `{known}`?"),
                        None => {
                            let names: Vec<&str> = self.0.iter().take(8).map(|host| host.name.as_str()).collect();
                            format!("write a role such as leader, or one of {}", names.join(", "))
                        }
                    };
                    found.add(place, format!("no host is called `{name}`"), help);
                }
                Target::UnderStores if self.count(Role::UnderStore) == 0 => {
                    found.add(place, "there is no under-store", "list it under `under_stores`");
                }
                Target::Nodes if self.count(Role::Node) == 0 => {
                    found.add(place, "the scenario has no Kubernetes", "add `kubernetes: {}`, or name another target");
                }
                Target::Follower | Target::Followers if self.count(Role::Master) < 2 => {
                    found.add(place, "one master has no followers", "raise spec.master.replicas of the runtime");
                }
                _ => {}
            }
        }
    }
}
