//! The faults of a cluster. Each counts as its effects what has happened to the pods, not what was asked for.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::__private::{Act, Carrier, Detail, TaintEffect, Targets, Volumes};
use stormglass_lab::Sim;
use stormglass_lab::rt::chan::oneshot;
use stormglass_lab::rt::select2;
use stormglass_lab::rt::time::sleep;
use stormglass_lab::sim::{Fault, mistake};

use crate::Cluster;
use crate::context::is_on_host_network;
use crate::machines::host_of;
use crate::plane::{Plane, USER, Watched, list, text};

const TAINT: &str = "stormglass.dev/storm=true";
/// Between two attempts to undo a fault on a node while the API server is down.
const RETRY: Duration = Duration::from_secs(1);
/// Between two looks at the pods. A kubelet takes longer to stop one.
const POLL: Duration = Duration::from_millis(40);

/// The words that name an object to `kubectl`, from `NAME` or `NAME.NAMESPACE`.
fn object(name: &str) -> String {
    name.split_once('.').map_or_else(|| name.into(), |(name, namespace)| format!("{name} -n {namespace}"))
}

fn uids(plane: &Plane, picks: impl Fn(&Watched) -> bool) -> BTreeSet<String> {
    plane.objects("pods").iter().filter(|pod| picks(pod)).map(|pod| pod.uid().to_owned()).collect()
}

/// Calls `look` again and again, until it returns true.
fn poll_until(sim: &Sim, mut look: impl FnMut() -> bool + 'static) {
    sim.after(POLL, move |sim| {
        if !look() {
            poll_until(sim, look);
        }
    });
}

/// Whether a pod belongs to a set such as `deployment/web`. A Deployment owns its pods through a ReplicaSet.
fn belongs_to(pod: &Watched, set: &str) -> bool {
    let (kind, name) = set.split_once('/').unwrap_or(("", set));
    let (name, namespace) = name.split_once('.').unwrap_or((name, "default"));

    pod.namespace == namespace
        && list(&pod.value["metadata"]["ownerReferences"]).iter().any(|owner| match text(&owner["name"]) {
            own if kind.starts_with("deploy") => own.rsplit_once('-').is_some_and(|(deployment, _)| deployment == name),
            own => own == name,
        })
}

/// The commands of a fault on a node.
struct Commands {
    begin: String,
    /// It runs for as long as the fault lasts.
    during: Option<String>,
    undo: String,
}

impl Cluster {
    /// Carries out the steps that need a cluster, and those that work otherwise on pods than on hosts.
    pub fn carrier(&self) -> Carrier {
        let own = self.clone();
        Rc::new(move |sim, act| own.move_to_host_network(sim, act) || own.carry_out(sim, act))
    }

    /// A pod on the host network has no links of its own, so a fault of its links hits those of its node. Returns true
    /// if that leaves the fault no link to hit.
    fn move_to_host_network(&self, sim: &Sim, act: &mut Act) -> bool {
        if act.kind.targets != Targets::Link {
            return false;
        }

        let was_between_two = act.to.as_ref().is_some_and(|to| *to != act.target);
        let machines = self.machines.borrow();
        for name in act.names_mut() {
            if let Some(pod) = machines.pods.values().find(|pod| pod.name == *name && is_on_host_network(&pod.object)) {
                name.clone_from(&pod.node.base.name);
            }
        }

        let has_no_link = was_between_two && act.to.as_ref() == Some(&act.target);
        if has_no_link {
            sim.note_miss(format!("both ends of `{}` used the network of `{}`", act.kind.name, act.target));
        }
        has_no_link
    }

    fn carry_out(&self, sim: &Sim, act: &Act) -> bool {
        let target = &act.target;
        let lasting = act.lasting.unwrap_or_default().0;

        // A pod that has not started yet has no host.
        if matches!(act.kind.targets, Targets::Host | Targets::Pod) {
            sim.machine(target);
        }

        // A fault of a node may name a pod, and then hits the node that the pod is on now.
        let is_on_node = matches!(act.kind.targets, Targets::Machine | Targets::Node);
        let node = if is_on_node { self.node_of(target) } else { None };

        match (&act.detail, act.kind.name, node) {
            (Detail::DeletePod {}, ..) => self.delete_pod(sim, target),
            (Detail::OutOfMemory {}, ..) => self.out_of_memory(sim, target),
            (Detail::RollingUpdate {}, ..) => self.rolling_update(sim, target),
            (Detail::Drain {}, _, Some(node)) => self.drain(sim, &node).lasts(lasting),
            (Detail::Taint { effect }, _, Some(node)) => self.taint_with(sim, &node, *effect).lasts(lasting),
            (Detail::Drain {} | Detail::Taint { .. }, _, None) => sim.note_miss(format!("`{target}` was on no node")),
            (Detail::ApiFails { answers, odds }, ..) => self.api_fails(sim, act, *answers, *odds),
            (Detail::ApiLags { by, only }, ..) => self.hold_watches(sim, act, Some(by.0), only.as_deref()),
            (Detail::WatchStall {}, ..) => self.hold_watches(sim, act, None, None),
            (Detail::AttachFails { answers, odds }, ..) => self.attach_fails(sim, act, *answers, *odds),
            (Detail::SnapshotVolumes { .. } | Detail::RestoreVolumes { .. }, ..) => {
                sim.carry_out_on_volumes(act, self.volumes_of(target));
            }
            // They keep a container from starting too.
            (_, "kill", _) => sim.kill(target).lasts(lasting),
            (_, "freeze", _) => sim.freeze(target).lasts(lasting),
            (_, "power_loss", Some(node)) if sim.is_kept_down(&node) => {}
            (_, "power_loss", Some(node)) => {
                sim.power_loss(&node).lasts(lasting);
                self.machines.borrow_mut().serve(sim);
            }
            _ => return false,
        }
        true
    }

    pub fn nodes(&self) -> Vec<String> {
        self.machines.borrow().nodes.iter().map(|(node, _)| node.base.name.clone()).collect()
    }

    /// The node of this name, or that of this pod. None while the pod has no node.
    pub fn node_of(&self, name: &str) -> Option<String> {
        let machines = self.machines.borrow();
        let named = machines.nodes.iter().map(|(node, _)| node).find(|node| node.base.name == name);
        let of_pod = machines.pods.values().find(|pod| pod.name == name).map(|pod| &pod.node);
        named.or(of_pod).map(|node| node.base.name.clone())
    }

    /// Runs a command in the background, as a fault without duration. It has no effects unless the command succeeds.
    fn command(&self, sim: &Sim, kind: &'static str, target: &str, command: &str, count: impl Fn() -> u64 + 'static) {
        let client = sim.start_client(USER, self.plane.command(command));
        let effects = move |_: &Sim| if client.take().is_some_and(|printed| printed.is_ok()) { count() } else { 0 };

        sim.late_fault(kind, target, || {}, effects).end();
    }

    /// Deletes a pod, with its grace period. A pod outside the namespace `default` is `NAME.NAMESPACE`.
    pub fn delete_pod(&self, sim: &Sim, name: &str) {
        let pods = uids(&self.plane, |pod| host_of(&pod.namespace, &pod.name) == name && !pod.is_terminating());
        let count = pods.len() as u64;
        self.deleted.borrow_mut().extend(pods);

        self.command(sim, "delete_pod", name, &format!("delete pod {} --wait=false", object(name)), move || count);
    }

    /// `kubectl rollout restart` of a set such as `statefulset/kv`.
    pub fn rolling_update(&self, sim: &Sim, set: &str) {
        const RESTARTED: &str = "kubectl.kubernetes.io/restartedAt";

        let before = uids(&self.plane, |_| true);
        let plane = self.plane.clone();
        let name = set.to_owned();

        let is_replacement = move |pod: &Watched| {
            belongs_to(pod, &name)
                && !before.contains(pod.uid())
                && pod.value["metadata"]["annotations"][RESTARTED].is_string()
        };
        // A later step may remove the replacements.
        let seen = Rc::new(Cell::new(0));
        let own_seen = seen.clone();
        poll_until(sim, move || {
            own_seen.set(uids(&plane, &is_replacement).len() as u64);
            own_seen.get() > 0
        });

        let count = move || seen.get();
        self.command(sim, "rolling_update", set, &format!("rollout restart {}", object(set)), count);
    }

    fn out_of_memory(&self, sim: &Sim, name: &str) {
        let is_killed = self.machines.borrow().pods.values().any(|pod| pod.name == name && pod.run_out_of_memory(sim));
        sim.fault("out_of_memory", &[name], move |_| is_killed.into()).end();
    }

    /// Counts the pods that are on the node now, and that were evicted when it is called.
    fn evictions(&self, sim: &Sim, node: &str) -> Box<dyn Fn() -> u64> {
        let is_resident = |pod: &Watched| {
            let has_ended = ["Succeeded", "Failed"].contains(&text(&pod.value["status"]["phase"]));
            pod.value["spec"]["nodeName"] == node && !pod.is_terminating() && !has_ended
        };
        let residents = uids(&self.plane, is_resident);

        // An evicted pod has a condition that says so. One without a grace period may go before anyone has seen it.
        let own = self.clone();
        let mut left = residents.clone();
        poll_until(sim, move || {
            let is_deleted = |pod: &Watched| {
                let mut conditions = list(&pod.value["status"]["conditions"]).iter();
                pod.is_terminating() && !conditions.any(|condition| condition["type"] == "DisruptionTarget")
            };
            own.deleted.borrow_mut().extend(uids(&own.plane, is_deleted));

            left = &left & &uids(&own.plane, |pod| !pod.is_terminating());
            left.is_empty()
        });

        let own = self.clone();
        Box::new(move || {
            let staying = uids(&own.plane, |pod| !pod.is_terminating());
            residents.difference(&staying).filter(|pod| !own.deleted.borrow().contains(*pod)).count() as u64
        })
    }

    /// Counts the pods that have no node now or come later, and that are on another node or wait for a taint when it is called.
    fn diversions(&self, node: &str) -> Box<dyn Fn() -> u64> {
        let placed = uids(&self.plane, |pod| pod.value["spec"]["nodeName"].is_string());
        let plane = self.plane.clone();
        let node = node.to_owned();

        Box::new(move || {
            let is_kept_off = |pod: &Watched| match pod.value["spec"]["nodeName"].as_str() {
                Some(own) => own != node,
                None => list(&pod.value["status"]["conditions"])
                    .iter()
                    .any(|condition| text(&condition["message"]).contains("taint")),
            };
            uids(&plane, |pod| !placed.contains(pod.uid()) && is_kept_off(pod)).len() as u64
        })
    }

    /// `count` gives the fault's effects. It is asked for the last time when the fault has been undone.
    fn on_node<'s>(
        &self,
        sim: &'s Sim,
        kind: &'static str,
        node: &str,
        commands: Commands,
        count: Box<dyn Fn() -> u64>,
    ) -> Fault<'s> {
        if !self.nodes().iter().any(|known| known == node) {
            mistake(&format!("there is no node `{node}`; nodes are `node-1`, `node-2` and so on"));
        }

        let count: Rc<dyn Fn() -> u64> = count.into();
        let last_count = Rc::new(Cell::new(None));
        let (ends, ended) = oneshot::channel::<()>();

        let plane = self.plane.clone();
        let own_count = count.clone();
        let own_last_count = last_count.clone();
        drop(sim.start_client(USER, async move {
            if plane.command(&commands.begin).await.is_err() {
                own_last_count.set(Some(0));
            }

            let goes_on = async {
                if let Some(during) = &commands.during {
                    let _is_judged_by_its_effects = plane.command(during).await;
                }
                std::future::pending::<()>().await;
            };
            select2(ended, goes_on).await;

            // A taint that was never put on is not found.
            while plane.command(&commands.undo).await.is_err_and(|why| !why.contains("not found")) {
                sleep(RETRY).await;
            }
            own_last_count.update(|last| last.or_else(|| Some(own_count())));
        }));

        sim.late_fault(kind, node, move || drop(ends), move |_| last_count.get().unwrap_or_else(|| count()))
    }

    /// Drains a node, within the PodDisruptionBudgets. It is uncordoned when the fault ends.
    pub fn drain<'s>(&self, sim: &'s Sim, node: &str) -> Fault<'s> {
        let commands = Commands {
            begin: format!("cordon {node}"),
            during: Some(format!("drain {node} --ignore-daemonsets --delete-emptydir-data --force")),
            undo: format!("uncordon {node}"),
        };
        self.on_node(sim, "drain", node, commands, self.evictions(sim, node))
    }

    /// Taints a node with `NoExecute`, which evicts its pods at once, until the fault ends.
    pub fn taint<'s>(&self, sim: &'s Sim, node: &str) -> Fault<'s> {
        self.taint_with(sim, node, TaintEffect::NoExecute)
    }

    fn taint_with<'s>(&self, sim: &'s Sim, node: &str, effect: TaintEffect) -> Fault<'s> {
        let (effect, count) = match effect {
            TaintEffect::NoExecute => ("NoExecute", self.evictions(sim, node)),
            TaintEffect::NoSchedule => ("NoSchedule", self.diversions(node)),
        };

        let begin = format!("taint node {node} {TAINT}:{effect}");
        self.on_node(sim, "taint", node, Commands { undo: format!("{begin}-"), during: None, begin }, count)
    }

    /// The claims of a pod. One that is between two nodes has those that it had last.
    fn volumes_of(&self, pod: &str) -> Volumes {
        let machines = self.machines.clone();
        let stop_users = move |sim: &Sim, disk| {
            for pod in machines.borrow().pods.values().filter(|pod| pod.volumes.claims().contains(&disk)) {
                pod.kill(sim);
            }
        };
        Volumes { disks: self.machines.borrow().claims_of(pod), stop_users: Rc::new(stop_users) }
    }

    /// Takes a crash-consistent snapshot of a pod's claims now. When the fault ends, the containers that use them are killed and the
    /// snapshot is restored.
    pub fn restore_volumes<'s>(&self, sim: &'s Sim, pod: &str) -> Fault<'s> {
        sim.restore_volumes(pod, self.volumes_of(pod))
    }

    /// Kills all containers, and empties all their volumes.
    pub fn wipe_volumes(&self, sim: &Sim) {
        self.machines.borrow().wipe_volumes(sim);
    }
}
