//! Faults of a cluster, and storms of them.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_guest::Sim;
use stormglass_guest::lab::base::Stream;
use stormglass_guest::lab::harness::fault::Step;
use stormglass_guest::lab::harness::link::Direction;
use stormglass_guest::lab::harness::value::Span;
use stormglass_guest::lab::rt::chan::oneshot;
use stormglass_guest::lab::rt::select2;
use stormglass_guest::lab::sim::{Fault, PodStorm, mistake};

use crate::Cluster;
use crate::machines::{Machines, host_of};
use crate::plane::{Plane, USER};

/// A kind of fault that a storm of a cluster can inject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// [`Cluster::delete_pod`].
    DeletePod,
    /// [`Cluster::drain`].
    Drain,
    /// [`Cluster::taint`].
    Taint,
    /// [`Cluster::rolling_update`].
    RollingUpdate,
    /// [`Sim::power_loss`] of a node, and so of its pods.
    PowerLoss,
    /// [`Sim::kill`] of a pod's containers.
    Kill,
    /// [`Sim::freeze`] of a pod's containers.
    Freeze,
    /// [`Sim::partition`] between a pod and another, or a client.
    Partition,
    /// [`Cluster::restore_volumes`]. It loses acknowledged writes, so [`Cluster::storm`] leaves it out.
    RestoreVolumes,
}

/// Each kind with its name for the generator; restores last.
const KINDS: [(Kind, &str); 9] = [
    (Kind::DeletePod, "delete_pod"),
    (Kind::Drain, "drain"),
    (Kind::Taint, "taint"),
    (Kind::RollingUpdate, "rolling_update"),
    (Kind::PowerLoss, "power_loss"),
    (Kind::Kill, "kill"),
    (Kind::Freeze, "freeze"),
    (Kind::Partition, "partition"),
    (Kind::RestoreVolumes, "restore_volumes"),
];

/// Pods take seconds to move, so these storms are thinner than the lab's.
const DENSITY: u32 = 2;
/// The host of `guest::call`: the peer of a pod that has no other.
const TEST_HOST: &str = "test";
const TAINT: &str = "stormglass.dev/storm=true:NoExecute";

/// The words that name an object to `kubectl`, from `NAME` or `NAME.NAMESPACE`.
fn object(name: &str) -> String {
    name.split_once('.').map_or_else(|| name.into(), |(name, namespace)| format!("{name} -n {namespace}"))
}

/// The objects of a kind, as `NAME` or `NAME.NAMESPACE`.
fn names(plane: &Plane, kind: &str) -> Vec<String> {
    plane.objects(kind).iter().map(|object| host_of(&object.key.namespace, &object.key.name)).collect()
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

impl<'s> Cluster<'s> {
    /// Starts a storm on the nodes and the pods. All faults end within `lasts`; pods may still move then. This call does not advance time.
    ///
    /// It draws the kinds of [`Kind`] but restores, and `clock_jump`, `disk_error`, `disk_full`, `disk_stall`, `reset_connections` and
    /// `terminate`. A container may exit or panic with the error of such a disk fault.
    pub fn full_storm(&self, lasts: Duration) {
        self.full_storm_without(&[], lasts);
    }

    /// As [`Self::full_storm`], without the kinds of these names, such as `"drain"` or `"clock_jump"`.
    pub fn full_storm_without(&self, names: &[&str], lasts: Duration) {
        self.start_storm(
            &Sim::kinds_without(&KINDS.map(|(_, name)| name), &[names, &["restore_volumes"]].concat()),
            lasts,
        );
    }

    /// As [`Self::full_storm`], with the kinds of these names only. It also knows `"restore_volumes"`, `"degrade"`, and the kinds that
    /// only [`Sim::storm_named`] draws.
    pub fn storm_named(&self, names: &[&str], lasts: Duration) {
        self.start_storm(&Sim::kinds_named(&KINDS.map(|(_, name)| name), names), lasts);
    }

    /// As [`Self::full_storm`], with the kinds of [`Kind`] only.
    pub fn storm(&self, lasts: Duration) {
        self.storm_of(&KINDS.map(|(kind, _)| kind)[..KINDS.len() - 1], lasts);
    }

    /// A storm of these kinds only. Each seed uses a random subset of them.
    pub fn storm_of(&self, kinds: &[Kind], lasts: Duration) {
        let names: Vec<&str> = KINDS.iter().filter(|(kind, _)| kinds.contains(kind)).map(|(_, name)| *name).collect();
        self.start_storm(&names, lasts);
    }

    fn start_storm(&self, kinds: &[&'static str], lasts: Duration) {
        let pods = names(&self.plane, "pods");
        let sets: Vec<String> = ["statefulset", "deployment"]
            .iter()
            .flat_map(|kind| names(&self.plane, kind).into_iter().map(move |name| format!("{kind}/{name}")))
            .collect();
        let nodes: Vec<String> = self.machines.borrow().nodes.iter().map(|(node, _)| node.base.name.clone()).collect();
        if pods.is_empty() {
            mistake("a storm needs pods: apply a manifest and wait for it, as with `kubectl(\"rollout status ...\")`");
        }
        let draw = |name: &str, rng: &mut Stream, lasting: Span| {
            let (target, node) = (rng.pick(&pods)?.clone(), rng.pick(&nodes)?.clone());
            Some(match KINDS.iter().find(|(_, known)| *known == name)?.0 {
                Kind::DeletePod => Step::DeletePod { target },
                Kind::Drain => Step::Drain { target: node, lasting },
                Kind::Taint => Step::Taint { target: node, lasting },
                Kind::RollingUpdate => Step::RollingUpdate { target: rng.pick(&sets)?.clone() },
                Kind::PowerLoss => Step::PowerLoss { target: node, restart_after: lasting },
                Kind::Kill => Step::Kill { target, restart_after: lasting },
                Kind::Freeze => Step::Freeze { target, lasting },
                Kind::Partition => {
                    let others: Vec<&String> = pods.iter().filter(|pod| **pod != target).collect();
                    let to = Some(rng.pick(&others).map_or(TEST_HOST, |pod| pod.as_str()).to_owned());
                    Step::Partition { from: target, to, direction: Direction::Both, lasting }
                }
                Kind::RestoreVolumes => Step::RestoreVolumes { target, lasting },
            })
        };
        let (plane, machines) = (self.plane.clone(), self.machines.clone());
        let inject =
            move |sim: &Sim, step| Cluster { sim, plane: plane.clone(), machines: machines.clone() }.inject(step);
        let (own, nodes, injector) = (self.plane.clone(), nodes.clone(), Rc::new(inject));
        let pods = Rc::new(move || names(&own, "pods"));
        self.sim.storm_on_pods(PodStorm {
            kinds,
            lasts,
            density: DENSITY,
            draw: &draw,
            pods_of,
            nodes,
            pods,
            injector,
        });
    }

    /// Gives back the steps that the lab injects itself.
    fn inject(&self, mut step: Step) -> Option<Step> {
        // A pod that has not started yet has no host.
        pods_of(&mut step).into_iter().flatten().for_each(|pod| _ = self.sim.machine(pod));
        match step {
            Step::DeletePod { target } => self.delete_pod(&target),
            Step::RollingUpdate { target } => self.rolling_update(&target),
            Step::Drain { target, lasting } => self.drain(&target).lasts(lasting.0),
            Step::Taint { target, lasting } => self.taint(&target).lasts(lasting.0),
            Step::RestoreVolumes { target, lasting } => self.restore_volumes(&target).lasts(lasting.0),
            Step::Kill { target, restart_after } => self.sim.kill(&target).lasts(restart_after.0),
            Step::Freeze { target, lasting } => self.sim.freeze(&target).lasts(lasting.0),
            Step::PowerLoss { target, restart_after } if !self.sim.is_kept_down(&target) => {
                self.sim.power_loss(&target).lasts(restart_after.0);
                self.machines.borrow_mut().serve(self.sim);
            }
            other => return Some(other),
        }
        None
    }

    /// How many pods have a host, and are picked by the names of that host and of their node.
    fn count(machines: &RefCell<Machines>, picks: impl Fn(&str, &str) -> bool) -> u64 {
        machines.borrow().pods.values().filter(|pod| picks(&pod.name, &pod.node.base.name)).count() as u64
    }

    /// Runs a command in the background, as a fault without duration.
    fn command(&self, kind: &'static str, target: &str, command: &str, effects: u64) {
        drop(self.sim.start_client(USER, self.plane.kubectl(command, "")));
        self.sim.fault(kind, &[target], move |_| effects).end();
    }

    /// Deletes a pod, with its grace period. A pod outside the namespace `default` is `NAME.NAMESPACE`.
    pub fn delete_pod(&self, pod: &str) {
        let effects = Self::count(&self.machines, |name, _| name == pod);
        self.command("delete_pod", pod, &format!("delete pod {} --wait=false", object(pod)), effects);
    }

    /// `kubectl rollout restart` of a set such as `statefulset/kv`.
    pub fn rolling_update(&self, set: &str) {
        let prefix = format!("{}-", set.split(['/', '.']).nth(1).unwrap_or(set));
        let effects = Self::count(&self.machines, |name, _| name.starts_with(&prefix));
        self.command("rolling_update", set, &format!("rollout restart {}", object(set)), effects);
    }

    /// Runs `begin`, then `during` for as long as the fault lasts, and then `end`.
    fn on_node(&self, kind: &'static str, node: &str, [begin, during, end]: [String; 3]) -> Fault<'s> {
        if !self.machines.borrow().nodes.iter().any(|(known, _)| known.base.name == node) {
            mistake(&format!("there is no node `{node}`; nodes are `node-1`, `node-2` and so on"));
        }
        let (plane, (ends, ended)): (Plane, _) = (self.plane.clone(), oneshot::channel::<()>());
        drop(self.sim.start_client(USER, async move {
            let _ = plane.kubectl(&begin, "").await;
            let goes_on = async {
                let _ = plane.kubectl(&during, "").await;
                std::future::pending::<()>().await;
            };
            select2(ended, goes_on).await;
            plane.kubectl(&end, "").await
        }));
        let effects = Self::count(&self.machines, |_, on| on == node);
        self.sim.fault(kind, &[node], move |_| {
            drop(ends);
            effects
        })
    }

    /// Drains a node, within the PodDisruptionBudgets. It is uncordoned when the fault ends.
    pub fn drain(&self, node: &str) -> Fault<'s> {
        let drain = format!("drain {node} --ignore-daemonsets --delete-emptydir-data --force");
        self.on_node("drain", node, [format!("cordon {node}"), drain, format!("uncordon {node}")])
    }

    /// Taints a node with `NoExecute`, which evicts its pods at once, until the fault ends.
    pub fn taint(&self, node: &str) -> Fault<'s> {
        self.on_node(
            "taint",
            node,
            [format!("taint node {node} {TAINT}"), String::new(), format!("taint node {node} {TAINT}-")],
        )
    }

    /// Takes a crash-consistent snapshot of a pod's claims now. When the fault ends, the containers that use them are killed and the
    /// snapshot is restored.
    pub fn restore_volumes(&self, pod: &str) -> Fault<'s> {
        let (machines, disks) = (self.machines.clone(), &self.sim.lab().disks);
        let claims: Vec<_> = machines
            .borrow()
            .pods
            .values()
            .filter(|own| own.name == pod)
            .flat_map(|own| own.volumes.claims())
            .collect();
        let images: Vec<_> = claims.into_iter().filter_map(|disk| Some((disk, disks.snapshot(disk).ok()?))).collect();
        self.sim.fault("restore_volumes", &[pod], move |sim| {
            for (disk, image) in &images {
                machines
                    .borrow()
                    .pods
                    .values()
                    .filter(|pod| pod.volumes.claims().contains(disk))
                    .for_each(|pod| pod.kill(sim));
                let _ = sim.lab().disks.restore(*disk, image);
            }
            images.len() as u64
        })
    }
}
