//! `api_fails`, `api_lags`, `watch_stall` and `attach_fails`: the API server and the cloud run, and answer badly.

use std::time::Duration;

use stormglass_kube::trouble::{Trouble, Troubles};
use stormglass_kube::volume::cloud::AttachFailure;
use stormglass_lab::__private::{Act, ApiAnswer, AttachAnswer};
use stormglass_lab::Sim;
use stormglass_lab::base::Stream;
use stormglass_lab::harness::value::Odds;

use crate::Cluster;
use crate::machines::address_of;
use crate::plane::InjectedErrors;

/// The targets that stand for every node. For `api_fails`, the first stands for the control plane too.
pub const GROUPS: [&str; 2] = ["all", "nodes"];

pub fn inject<Whom, How>(
    troubles: &Troubles<Whom, How>,
    whom: Whom,
    how: How,
    odds: Odds,
    chance: Stream,
) -> InjectedErrors
where
    Whom: Clone + PartialEq + 'static,
    How: Copy + 'static,
{
    let id = troubles.begin(Trouble { whom, how, odds: (odds.num, odds.den), chance });
    let counted = troubles.clone();
    let ended = troubles.clone();

    InjectedErrors { hits: Box::new(move || counted.hits(id)), end: Box::new(move || ended.end(id)) }
}

/// Lets the requests fail for as long as the step says.
fn last(sim: &Sim, act: &Act, all: Vec<InjectedErrors>) {
    let end = move |_: &Sim| {
        let mut hits = 0;
        for errors in all {
            hits += (errors.hits)();
            (errors.end)();
        }
        hits
    };
    sim.fault(act.kind.name, &[&act.target], end).lasts(act.lasting.unwrap_or_default().0);
}

fn chance(sim: &Sim, act: &Act, host: &str) -> Stream {
    sim.chance(&format!("{} {host} {:?}", act.kind.name, sim.now()))
}

impl Cluster {
    fn nodes_of(&self, target: &str) -> Vec<String> {
        if GROUPS.contains(&target) { self.nodes() } else { Vec::from_iter(self.node_of(target)) }
    }

    /// The running pods that a target names. Only those of a real control plane call the API.
    fn pods_of(&self, target: &str) -> Vec<String> {
        let machines = self.machines.borrow();
        let named = machines.pods.values().filter(|pod| target == "all" || target == pod.name);

        named.filter(|_| self.plane.as_real().is_some()).map(|pod| pod.name.clone()).collect()
    }

    pub(crate) fn api_fails(&self, sim: &Sim, act: &Act, answer: ApiAnswer, odds: Odds) {
        // On the model, a pod stands for its node.
        let mut clients = self.pods_of(&act.target);
        if clients.is_empty() || act.target == "all" {
            clients.extend(self.nodes_of(&act.target));
        }
        clients.extend(self.plane.components().into_iter().filter(|own| act.target == "all" || act.target == *own));

        let inject = |client: String| {
            let address = address_of(sim, &client)?;
            Some(self.plane.inject_errors(address.into(), answer, odds, chance(sim, act, &client)))
        };
        last(sim, act, clients.into_iter().filter_map(inject).collect());
    }

    /// Holds the events of the target's watches. With `lag`, the target starts again, and sees the objects of so long
    /// ago. With `only`, the other resources stay current.
    pub(crate) fn hold_watches(&self, sim: &Sim, act: &Act, lag: Option<Duration>, only: Option<&str>) {
        let pods = self.pods_of(&act.target);
        let Some(real) = self.plane.as_real().filter(|_| !pods.is_empty()) else {
            return sim.note_miss(format!("`{}` needs a running pod, and `{}` was none", act.kind.name, act.target));
        };
        let revision = lag.map(|lag| real.observed(|observed| observed.revision_before(sim.lab().now(), lag)));

        let mut holds = Vec::new();
        for pod in pods {
            let Some(address) = address_of(sim, &pod) else { continue };
            holds.push(real.troubles().hold(address.into(), revision, only.map(String::from)));

            // A client that has seen a version asks for no older one, so only a new process sees the past.
            if let Some(process) = self.process(sim, &pod, None).filter(|_| lag.is_some()) {
                self.machines.borrow().exits.outages.borrow_mut().note_down(&pod, sim.now());
                sim.lab().world.kill(process);
                real.abandon_locks(address.into());
            }
        }
        last(sim, act, holds);
    }

    pub(crate) fn attach_fails(&self, sim: &Sim, act: &Act, answer: AttachAnswer, odds: Odds) {
        let how = match answer {
            AttachAnswer::Error => AttachFailure::Error,
            AttachAnswer::Slow => AttachFailure::Slow,
            AttachAnswer::Lost => AttachFailure::Lost,
        };

        let inject = |node: String| inject(&self.cloud.troubles, node.clone(), how, odds, chance(sim, act, &node));
        last(sim, act, self.nodes_of(&act.target).into_iter().map(inject).collect());
    }
}
