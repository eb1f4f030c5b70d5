//! Storms on the pods of a cluster.

use std::rc::Rc;
use std::time::Duration;

use super::course::Carrier;
use super::shapes::Cast;
use super::step::{Act, Targets};
use super::storm::{Aim, Draw, Storm};
use super::{Sim, TEST};
use crate::base::Stream;
use crate::harness::inject::kinds::{Entry, Hits};

/// The host on which a cluster runs `kubectl`. It has no connection to a pod.
const KUBECTL: &str = "kubectl";

/// A storm on the pods of a cluster.
pub struct ClusterStorm<'a> {
    /// Names of the cluster's own kinds and of the registry's.
    pub kinds: &'a [&'static str],
    /// Names of the kinds that the user has ruled out.
    pub left_out: &'a [&'a str],
    /// All its faults end within this time.
    pub lasts: Duration,
    /// Faults come so many times as often.
    pub density: u32,
    /// Draws a fault of one of the cluster's own kinds.
    pub draw: Draw<'a>,
    /// The names of the nodes.
    pub nodes: Vec<String>,
    /// The names of the pods now.
    pub pods: Rc<dyn Fn() -> Vec<String>>,
    /// Carries out the cluster's own kinds.
    pub carrier: Carrier,
}

impl Sim {
    /// Starts a storm on the pods of a cluster.
    #[doc(hidden)]
    pub fn storm_on_cluster(&self, storm: ClusterStorm<'_>) {
        let ClusterStorm { kinds, left_out, lasts, density, draw, nodes, pods, carrier } = storm;

        let drawn = pods();
        let peer = |of: &str, rng: &mut Stream| {
            let others = Vec::from_iter(drawn.iter().filter(|pod| *pod != of));
            Some(rng.pick(&others).map_or_else(|| TEST.into(), |pod| (*pod).clone()))
        };
        let of_registry = |kind: &str, rng: &mut Stream, lasting| {
            let target = rng.pick(if Entry::named(kind)?.hits == Hits::Machine { &nodes } else { &drawn })?.clone();
            Act::draw(kind, target, peer, lasting, rng)
        };
        let draw: Draw<'_> = &|kind, rng, lasting| draw(kind, rng, lasting).or_else(|| of_registry(kind, rng, lasting));

        let cast =
            Cast { servers: drawn.clone(), exposed: drawn.clone(), machines: nodes.clone(), clients: Vec::new() };
        let known = drawn.clone();
        let aim: Aim = Rc::new(move |sim, fault, rng| sim.aim_at_pods(fault, &known, pods(), rng));
        self.start_storm(Storm {
            kinds,
            left_out,
            lasts,
            density,
            draw,
            aim,
            carrier: Some(carrier),
            on_pods: true,
            cast: Some(cast),
        });
    }

    /// `known` are the pods that the fault was drawn for.
    fn aim_at_pods(&self, fault: &mut Act, known: &[String], mut now: Vec<String>, rng: &mut Stream) {
        let names_pods =
            matches!(fault.kind.targets, Targets::Host | Targets::Link | Targets::Container | Targets::Pod);
        if !names_pods || fault.hits_api_server() {
            return;
        }
        let other_pods = now.len().saturating_sub(1);

        // A Deployment's pods get new names. One that is only being replaced keeps its faults.
        if now.iter().any(|pod| !known.contains(pod)) {
            // Any other name is a host of the control plane.
            for pod in fault.names_mut().filter(|name| known.contains(name) || *name == TEST) {
                if !now.is_empty() {
                    *pod = now.swap_remove(rng.below(now.len() as u64) as usize);
                }
            }
        }
        if let Some(peer) = &mut fault.to {
            self.aim_at_clients(peer, other_pods, rng);
        }
    }

    /// Gives each running client the same chance to be the `peer` of a link fault as each of the other pods.
    fn aim_at_clients(&self, peer: &mut String, other_pods: usize, rng: &mut Stream) {
        let mut clients = self.client_hosts();
        clients.retain(|name| name != KUBECTL);

        if !clients.is_empty() {
            let drawn = rng.below((clients.len() + other_pods) as u64);
            if let Some(client) = clients.get(drawn as usize) {
                peer.clone_from(client);
            }
        }
    }
}
