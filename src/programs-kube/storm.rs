//! Storms of the faults of a cluster.

use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::__private::{Act, ApiAnswer, ClusterStorm, Detail, StepKind, TaintEffect, Targets};
use stormglass_lab::Sim;
use stormglass_lab::base::Stream;
use stormglass_lab::harness::inject::kinds::freeze::Freeze;
use stormglass_lab::harness::inject::kinds::kill::Kill;
use stormglass_lab::harness::inject::kinds::partition::Partition;
use stormglass_lab::harness::inject::kinds::power_loss::PowerLoss;
use stormglass_lab::harness::value::{Odds, Span};
use stormglass_lab::sim::mistake;

use crate::Cluster;
use crate::machines::host_of;
use crate::plane::real::ETCD;
use crate::plane::{API_SERVER, CONTROLLER_MANAGER, SCHEDULER, text};

/// The kinds of fault that a cluster draws itself, in the order of its draws.
pub const KINDS: [&str; 9] =
    ["delete_pod", "drain", "taint", "rolling_update", "power_loss", "kill", "freeze", "partition", "restore_volumes"];

/// On a real control plane, one in so many crashes, freezes and faults of links hits that plane or a pod that calls it.
const PER_HIT_OF_PLANE: u64 = 2;
/// One in so many stale views covers only one resource.
const PER_LAG_OF_ONE_RESOURCE: u64 = 3;

/// Pods take seconds to move, so these storms are thinner than the lab's.
const DENSITY: u32 = 2;
/// The host of `guest::call`: the peer of a pod that has no other.
const TEST_HOST: &str = "test";

impl Cluster {
    /// A storm of the default kinds, without these. A restore loses acknowledged writes, so it is no default.
    pub fn storm_without(&self, sim: &Sim, names: &[&str], lasts: Duration) {
        let left_out = [names, &["restore_volumes"]].concat();
        self.start_storm(sim, &Sim::kinds_without(&self.own_kinds(), &left_out), &left_out, lasts);
    }

    pub fn storm_named(&self, sim: &Sim, names: &[&str], lasts: Duration) {
        self.start_storm(sim, &Sim::kinds_named(&self.own_kinds(), names), &[], lasts);
    }

    fn own_kinds(&self) -> Vec<&'static str> {
        let mut kinds = KINDS.to_vec();
        if self.plane.as_real().is_some() {
            let of_api = StepKind::all().iter().filter(|kind| kind.targets == Targets::ApiClient);
            kinds.extend(of_api.map(|kind| kind.name));
        }
        kinds
    }

    /// Those of these pods that have called the API, or else all of them. A pattern stands for a pod whose name does
    /// not last.
    fn api_clients(&self, pods: &[String]) -> Vec<String> {
        let Some(real) = self.plane.as_real() else { return Vec::new() };
        let callers = real.activity().callers;
        let has_any = pods.iter().any(|pod| callers.contains(pod));

        let mut clients = Vec::new();
        for pod in self.plane.objects("pods") {
            let name = host_of(&pod.namespace, &pod.name);
            if !pods.contains(&name) || has_any && !callers.contains(&name) {
                continue;
            }

            let prefix = pod.lasting_prefix();
            clients.push(prefix.map_or(name, |prefix| host_of(&pod.namespace, &format!("{prefix}*"))));
        }
        clients
    }

    /// No fault can change what a pod has done that has ended, as that of a Job does.
    fn unfinished_pods(&self) -> Vec<String> {
        let mut pods = self.plane.objects("pods");
        pods.retain(|pod| !["Succeeded", "Failed"].contains(&text(&pod.value["status"]["phase"])));
        pods.iter().map(|pod| host_of(&pod.namespace, &pod.name)).collect()
    }

    fn start_storm(&self, sim: &Sim, kinds: &[&'static str], left_out: &[&str], lasts: Duration) {
        let spared = sim.spared_in_storms();
        let all_pods = self.names("pods");
        let is_exposed = |set: &String| !all_pods.iter().any(|pod| pod.starts_with(&format!("{set}-")) && spared(pod));

        let own = self.clone();
        let is_spared = spared.clone();
        let exposed_pods = move || Vec::from_iter(own.unfinished_pods().into_iter().filter(|pod| !is_spared(pod)));

        let pods = exposed_pods();
        let nodes = self.nodes();
        let sets: Vec<String> = ["statefulset", "deployment"]
            .iter()
            .flat_map(|kind| self.names(kind).into_iter().filter(is_exposed).map(move |name| format!("{kind}/{name}")))
            .collect();
        if all_pods.iter().all(|pod| spared(pod)) {
            mistake("a storm needs pods: apply a manifest and wait for it, as with `kubectl(\"rollout status ...\")`");
        }

        let api_clients = ApiClients { pods: self.api_clients(&pods), cached: Vec::from_iter(self.activity().cached) };
        let draw = |name: &str, rng: &mut Stream, lasting: Span| {
            if let Some(fault) = draw_on_real_plane(name, &api_clients, lasts, lasting, rng) {
                return Some(fault);
            }

            let pod = rng.pick(&pods)?.clone();
            let node = rng.pick(&nodes)?.clone();
            let lasting = Some(lasting);

            Some(match name {
                "delete_pod" => Act::new(Detail::DeletePod {}, pod, None),
                "drain" => Act::new(Detail::Drain {}, node, lasting),
                "taint" => Act::new(Detail::Taint { effect: TaintEffect::NoExecute }, node, lasting),
                "rolling_update" => Act::new(Detail::RollingUpdate {}, rng.pick(&sets)?.clone(), None),
                "restore_volumes" => Act::new(Detail::RestoreVolumes { name: None }, pod, lasting),
                "power_loss" => Act::on_host(&PowerLoss {}, node, lasting),
                "kill" => Act::on_host(&Kill {}, pod, lasting),
                "freeze" => Act::on_host(&Freeze {}, pod, lasting),
                "partition" => {
                    let others: Vec<&String> = pods.iter().filter(|other| **other != pod).collect();
                    let to = Some(rng.pick(&others).map_or(TEST_HOST, |other| other.as_str()).to_owned());
                    Act { to, ..Act::on_host(&Partition {}, pod, lasting) }
                }
                _ => return None,
            })
        };

        sim.storm_on_cluster(ClusterStorm {
            kinds,
            left_out,
            lasts,
            density: DENSITY,
            draw: &draw,
            nodes: nodes.clone(),
            pods: Rc::new(exposed_pods),
            carrier: self.carrier(),
        });
    }
}

/// The pods that call the API, and the resources that they keep in their caches. The model has none.
struct ApiClients {
    pods: Vec<String>,
    cached: Vec<String>,
}

/// A fault of the API, or at times one of a usual kind that hits the control plane.
fn draw_on_real_plane(
    kind: &str,
    clients: &ApiClients,
    whole: Duration,
    lasting: Span,
    rng: &mut Stream,
) -> Option<Act> {
    const ANSWERS: [ApiAnswer; 5] =
        [ApiAnswer::Error, ApiAnswer::Slow, ApiAnswer::Lost, ApiAnswer::Conflict, ApiAnswer::Expired];

    let targets = StepKind::named(kind).map(|kind| kind.targets);
    if clients.pods.is_empty() || targets != Some(Targets::ApiClient) && !rng.ratio(1, PER_HIT_OF_PLANE) {
        return None;
    }
    let client = rng.pick(&clients.pods)?.clone();
    let component = String::from(*rng.pick(&[API_SERVER, API_SERVER, ETCD, CONTROLLER_MANAGER, SCHEDULER])?);
    if targets == Some(Targets::Link) {
        return Act::draw(kind, client, |_, _| Some(API_SERVER.into()), lasting, rng);
    }

    let process = if rng.ratio(1, 2) { component } else { client.clone() };
    let lasting = Some(lasting);
    Some(match kind {
        "api_fails" => {
            let odds = Odds { num: 1, den: rng.range(1..=2) };
            Act::new(Detail::ApiFails { answers: *rng.pick(&ANSWERS)?, odds }, client, lasting)
        }
        "api_lags" => {
            let by = Span::millis(rng.range(1..=whole.as_millis().max(2) as u64 / 2));
            let only = rng.pick(&clients.cached).cloned().filter(|_| rng.ratio(1, PER_LAG_OF_ONE_RESOURCE));
            Act::new(Detail::ApiLags { by, only }, client, lasting)
        }
        "watch_stall" => Act::new(Detail::WatchStall {}, client, lasting),
        // A lone etcd is no subject of these tests, so it keeps its power.
        "power_loss" => Act::on_host(&PowerLoss {}, API_SERVER.into(), lasting),
        "kill" => Act::on_host(&Kill {}, process, lasting),
        "freeze" => Act::on_host(&Freeze {}, process, lasting),
        _ => return None,
    })
}
