//! Faults of a cluster, and storms of them.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::Sim;
use stormglass_lab::base::Stream;
use stormglass_lab::harness::fault::Step;
use stormglass_lab::harness::link::Direction;
use stormglass_lab::harness::value::Span;
use stormglass_lab::rt::chan::oneshot;
use stormglass_lab::rt::select2;
use stormglass_lab::sim::{Fault, PodStorm, mistake};

use crate::Cluster;
use crate::machines::Machines;
use crate::plane::{Plane, USER};

/// The kinds of fault that a cluster draws itself.
pub const KINDS: [&str; 9] =
    ["delete_pod", "drain", "taint", "rolling_update", "power_loss", "kill", "freeze", "partition", "restore_volumes"];

/// Injects the steps that it knows, and gives the others back.
type Injector = Rc<dyn Fn(&Sim, Step) -> Option<Step>>;

/// Pods take seconds to move, so these storms are thinner than the lab's.
const DENSITY: u32 = 2;
/// The host of `guest::call`: the peer of a pod that has no other.
const TEST_HOST: &str = "test";
const TAINT: &str = "stormglass.dev/storm=true:NoExecute";

/// The words that name an object to `kubectl`, from `NAME` or `NAME.NAMESPACE`.
fn object(name: &str) -> String {
    name.split_once('.').map_or_else(|| name.into(), |(name, namespace)| format!("{name} -n {namespace}"))
}

/// The pods that a fault names.
const fn pods_of(step: &mut Step) -> [Option<&mut String>; 2] {
    match step {
        Step::DeletePod { target }
        | Step::Kill { target, .. }
        | Step::Freeze { target, .. }
        | Step::DiskStall { target, .. }
        | Step::RestoreVolumes { target, .. } => [Some(target), None],
        Step::Degrade { from, to, .. } | Step::ResetConnections { from, to } => [Some(from), Some(to)],
        Step::Partition { from, to, .. } => [Some(from), to.as_mut()],
        _ => [None, None],
    }
}

impl Cluster {
    /// A storm of the default kinds, without these. A restore loses acknowledged writes, so it is no default.
    pub fn storm_without(&self, sim: &Sim, names: &[&str], lasts: Duration) {
        self.start_storm(sim, &Sim::kinds_without(&KINDS, &[names, &["restore_volumes"]].concat()), lasts);
    }

    pub fn storm_named(&self, sim: &Sim, names: &[&str], lasts: Duration) {
        self.start_storm(sim, &Sim::kinds_named(&KINDS, names), lasts);
    }

    pub fn injector(&self) -> Injector {
        let own = self.clone();
        Rc::new(move |sim, step| own.inject(sim, step))
    }

    fn start_storm(&self, sim: &Sim, kinds: &[&'static str], lasts: Duration) {
        let pods = self.names("pods");
        let sets: Vec<String> = ["statefulset", "deployment"]
            .iter()
            .flat_map(|kind| self.names(kind).into_iter().map(move |name| format!("{kind}/{name}")))
            .collect();
        let nodes: Vec<String> = self.machines.borrow().nodes.iter().map(|(node, _)| node.base.name.clone()).collect();
        if pods.is_empty() {
            mistake("a storm needs pods: apply a manifest and wait for it, as with `kubectl(\"rollout status ...\")`");
        }
        let draw = |name: &str, rng: &mut Stream, lasting: Span| {
            let target = rng.pick(&pods)?.clone();
            let node = rng.pick(&nodes)?.clone();
            Some(match name {
                "delete_pod" => Step::DeletePod { target },
                "drain" => Step::Drain { target: node, lasting },
                "taint" => Step::Taint { target: node, lasting },
                "rolling_update" => Step::RollingUpdate { target: rng.pick(&sets)?.clone() },
                "power_loss" => Step::PowerLoss { target: node, restart_after: lasting },
                "kill" => Step::Kill { target, restart_after: lasting },
                "freeze" => Step::Freeze { target, lasting },
                "partition" => {
                    let others: Vec<&String> = pods.iter().filter(|pod| **pod != target).collect();
                    let to = Some(rng.pick(&others).map_or(TEST_HOST, |pod| pod.as_str()).to_owned());
                    Step::Partition { from: target, to, direction: Direction::Both, lasting }
                }
                "restore_volumes" => Step::RestoreVolumes { target, lasting },
                _ => return None,
            })
        };

        let own = self.clone();
        sim.storm_on_pods(PodStorm {
            kinds,
            lasts,
            density: DENSITY,
            draw: &draw,
            pods_of,
            nodes: nodes.clone(),
            pods: Rc::new(move || own.names("pods")),
            injector: self.injector(),
        });
    }

    /// Gives back the steps that the lab injects itself.
    fn inject(&self, sim: &Sim, mut step: Step) -> Option<Step> {
        // A pod that has not started yet has no host.
        for pod in pods_of(&mut step).into_iter().flatten() {
            _ = sim.machine(pod);
        }

        // A fault of a node may name a pod, and then hits the node that the pod is on now.
        if let Step::Drain { target, .. } | Step::Taint { target, .. } | Step::PowerLoss { target, .. } = &mut step {
            *target = self.node_of(target)?;
        }

        match step {
            Step::DeletePod { target } => self.delete_pod(sim, &target),
            Step::RollingUpdate { target } => self.rolling_update(sim, &target),
            Step::Drain { target, lasting } => self.drain(sim, &target).lasts(lasting.0),
            Step::Taint { target, lasting } => self.taint(sim, &target).lasts(lasting.0),
            Step::RestoreVolumes { target, lasting } => self.restore_volumes(sim, &target).lasts(lasting.0),
            Step::Kill { target, restart_after } => sim.kill(&target).lasts(restart_after.0),
            Step::Freeze { target, lasting } => sim.freeze(&target).lasts(lasting.0),
            Step::PowerLoss { target, restart_after } if !sim.is_kept_down(&target) => {
                sim.power_loss(&target).lasts(restart_after.0);
                self.machines.borrow_mut().serve(sim);
            }
            other => return Some(other),
        }
        None
    }

    /// The node of this name, or that of this pod. None while the pod has no node.
    fn node_of(&self, name: &str) -> Option<String> {
        let machines = self.machines.borrow();
        let named = machines.nodes.iter().map(|(node, _)| node).find(|node| node.base.name == name);
        let of_pod = machines.pods.values().find(|pod| pod.name == name).map(|pod| &pod.node);
        named.or(of_pod).map(|node| node.base.name.clone())
    }

    /// How many pods have a host, and are picked by the names of that host and of their node.
    fn count(machines: &RefCell<Machines>, picks: impl Fn(&str, &str) -> bool) -> u64 {
        machines.borrow().pods.values().filter(|pod| picks(&pod.name, &pod.node.base.name)).count() as u64
    }

    /// Runs a command in the background, as a fault without duration.
    fn command(&self, sim: &Sim, kind: &'static str, target: &str, command: &str, effects: u64) {
        drop(sim.start_client(USER, self.plane.kubectl(command, "")));
        sim.fault(kind, &[target], move |_| effects).end();
    }

    /// Deletes a pod, with its grace period. A pod outside the namespace `default` is `NAME.NAMESPACE`.
    pub fn delete_pod(&self, sim: &Sim, pod: &str) {
        let effects = Self::count(&self.machines, |name, _| name == pod);
        self.command(sim, "delete_pod", pod, &format!("delete pod {} --wait=false", object(pod)), effects);
    }

    /// `kubectl rollout restart` of a set such as `statefulset/kv`.
    pub fn rolling_update(&self, sim: &Sim, set: &str) {
        let prefix = format!("{}-", set.split(['/', '.']).nth(1).unwrap_or(set));
        let effects = Self::count(&self.machines, |name, _| name.starts_with(&prefix));
        self.command(sim, "rolling_update", set, &format!("rollout restart {}", object(set)), effects);
    }

    /// Runs `begin`, then `during` for as long as the fault lasts, and then `end`.
    fn on_node<'s>(
        &self,
        sim: &'s Sim,
        kind: &'static str,
        node: &str,
        [begin, during, end]: [String; 3],
    ) -> Fault<'s> {
        if !self.machines.borrow().nodes.iter().any(|(known, _)| known.base.name == node) {
            mistake(&format!("there is no node `{node}`; nodes are `node-1`, `node-2` and so on"));
        }
        let (plane, (ends, ended)): (Plane, _) = (self.plane.clone(), oneshot::channel::<()>());
        drop(sim.start_client(USER, async move {
            let _ = plane.kubectl(&begin, "").await;
            let goes_on = async {
                let _ = plane.kubectl(&during, "").await;
                std::future::pending::<()>().await;
            };
            select2(ended, goes_on).await;
            plane.kubectl(&end, "").await
        }));
        let effects = Self::count(&self.machines, |_, on| on == node);
        sim.fault(kind, &[node], move |_| {
            drop(ends);
            effects
        })
    }

    /// Drains a node, within the PodDisruptionBudgets. It is uncordoned when the fault ends.
    pub fn drain<'s>(&self, sim: &'s Sim, node: &str) -> Fault<'s> {
        let drain = format!("drain {node} --ignore-daemonsets --delete-emptydir-data --force");
        self.on_node(sim, "drain", node, [format!("cordon {node}"), drain, format!("uncordon {node}")])
    }

    /// Taints a node with `NoExecute`, which evicts its pods at once, until the fault ends.
    pub fn taint<'s>(&self, sim: &'s Sim, node: &str) -> Fault<'s> {
        self.on_node(
            sim,
            "taint",
            node,
            [format!("taint node {node} {TAINT}"), String::new(), format!("taint node {node} {TAINT}-")],
        )
    }

    /// Takes a crash-consistent snapshot of a pod's claims now. When the fault ends, the containers that use them are killed and the
    /// snapshot is restored.
    pub fn restore_volumes<'s>(&self, sim: &'s Sim, pod: &str) -> Fault<'s> {
        let machines = self.machines.clone();
        let disks = &sim.lab().disks;
        let claims: Vec<_> = machines
            .borrow()
            .pods
            .values()
            .filter(|own| own.name == pod)
            .flat_map(|own| own.volumes.claims())
            .collect();
        let images: Vec<_> = claims.into_iter().filter_map(|disk| Some((disk, disks.snapshot(disk).ok()?))).collect();
        sim.fault("restore_volumes", &[pod], move |sim| {
            let mut restored = 0;
            for (disk, image) in &images {
                for pod in machines.borrow().pods.values().filter(|pod| pod.volumes.claims().contains(disk)) {
                    pod.kill(sim);
                }
                restored += u64::from(sim.lab().disks.restore(*disk, image).is_ok());
            }
            restored
        })
    }
}
