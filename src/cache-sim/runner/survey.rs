//! Tells the enumeration of the sites of a run, in the names of the cache's own steps.

use std::collections::BTreeSet;

use super::moments::NOT_REWRITTEN;
use crate::base::{Seed, SimTime};
use crate::driver::{Part, Party, Small, Survey, Surveyor, Terms};
use crate::outcome::progress::Progress;
use crate::outcome::{Outcome, Phase};
use crate::scenario::control::Component;
use crate::scenario::world::StoreKind;
use crate::scenario::{Fault, Moment, PlannedHost, Role, Scenario, Span, Step};

/// It outlasts the five tries of a request to an under-store, and ends in time for the next request.
const BRIEF: Span = Span::millis(1_100);
/// Three quarters of it outlast an election, and a client's wait for an answer or for a block.
const LONG: Span = Span::secs(44);

/// Tells a surveyor when the load begins and ends.
pub(super) struct Surveying(pub Surveyor);

impl Progress for Surveying {
    fn on_phase(&mut self, at: SimTime, phase: Phase) {
        match phase {
            Phase::Safety => self.0.begin(at),
            Phase::Heal => self.0.end(at),
            Phase::Boot | Phase::Converge | Phase::Serve | Phase::Settle => {}
        }
    }
}

/// A run of a plan that has ended.
pub(super) struct Surveyed<'a> {
    /// The scenario that the plan was made of.
    pub scenario: &'a Scenario,
    pub plan: &'a Scenario,
    pub outcome: &'a Outcome,
    pub crash_states: u8,
}

impl Surveyed<'_> {
    pub fn survey(&self, surveyor: &Surveyor, seed: Seed, small: &Small) -> Survey {
        let hosts = self.plan.hosts();
        let party = |host: &str, process: Option<&str>| self.party(&hosts, host, process);
        let sites = if small.surveys() { surveyor.sites(seed, small.calm_for(), &party) } else { Vec::new() };

        Survey {
            sites,
            terms: Terms { kinds: self.kinds(), brief: BRIEF, long: LONG },
            has_struck: self.has_struck(small),
            crash_states: self.crash_states,
        }
    }

    /// Those of the scenario's storm, if it names any.
    fn kinds(&self) -> BTreeSet<String> {
        let mut kinds: BTreeSet<String> =
            match self.scenario.spec.storm.as_ref().filter(|storm| !storm.faults.is_empty()) {
                Some(storm) => storm.faults.iter().cloned().collect(),
                None => Fault::keys().map(String::from).collect(),
            };
        if self.plan.upstream.is_none() {
            kinds.insert(Terms::UNTIL_REWRITTEN.into());
        }
        kinds
    }

    fn has_struck(&self, small: &Small) -> bool {
        let last = small.moments().len().checked_sub(1).and_then(|place| self.plan.spec.steps.get(place));
        let Some(Step::Moment(Moment { then: Some(fault), until_rewritten, .. })) = last else { return false };
        if until_rewritten.is_some() && self.outcome.notes.iter().any(|note| note.starts_with(NOT_REWRITTEN)) {
            return false;
        }

        let text = fault.to_string();
        self.outcome.faults.iter().rfind(|own| own.fault == text).is_some_and(|own| own.effects > 0)
    }

    fn party(&self, hosts: &[PlannedHost], host: &str, process: Option<&str>) -> Option<Party> {
        let party = |name: &str, part| Some(Party { name: name.into(), part });

        if let Some(store) = self.plan.spec.under_stores.iter().find(|store| store.host() == host) {
            return match store.kind() {
                // A directory has no server, so its disk calls are those of masters and workers.
                _ if store.is_directory() => None,
                StoreKind::Mirror => party(host, Part::Mirror),
                StoreKind::Bucket | StoreKind::Hdfs => party(host, Part::Store),
            };
        }

        let Some(own) = hosts.iter().find(|own| own.name == host) else {
            let is_api_server = process == Some(Component::ApiServer.name());
            return party(Component::ApiServer.name(), Part::Api).filter(|_| is_api_server);
        };
        // Without Kubernetes, the Java client of real Alluxio runs on that host.
        if own.role == Role::Fuse && self.plan.upstream.is_some() {
            return party(host, Part::Client);
        }
        if own.role != Role::Node {
            return party(host, Part::Server);
        }

        // The trace has the lines of a pod under its node.
        match process.map(|process| (process, process.split_once('/'))) {
            Some(("kubelet", _)) => party(host, Part::Server),
            Some((_, Some((pod, _)))) => party(&member_of(hosts, pod, host)?.name, Part::Server),
            _ => party(host, Part::Client),
        }
    }
}

/// The pods of a DaemonSet have random names, and the members that they stand for have those of their nodes.
fn member_of<'h>(hosts: &'h [PlannedHost], pod: &str, node: &str) -> Option<&'h PlannedHost> {
    let set_of = |name: &str| name.rsplit_once('-').map(|(set, _)| set.to_owned());
    let is_on_node = |own: &&PlannedHost| own.node.as_deref() == Some(node) && set_of(&own.name) == set_of(pod);

    hosts.iter().find(|own| own.name == pod).or_else(|| hosts.iter().find(is_on_node))
}
