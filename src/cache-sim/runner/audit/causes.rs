//! Traces each removed pod and each long controller back-off to a fault, a command or a rule of upstream.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::Value;
use stormglass_kube::controllers::manager::Controller;
use stormglass_kube::csi::mount::{FileSystem, MountTable};
use stormglass_kube::store::{Change, Object};

use super::unseen_pods::{UnseenPods, expecting_owner};
use crate::base::{HostId, SimTime};
use crate::oracle::Reason;
use crate::oracle::deadlines::{REACTION, RECOVERY, RESPONSE, SHORT};
use crate::oracle::evidence::{Exit, ExitKind};
use crate::oracle::fault_ledger::{Cause, Effect, Entry, Layer, before};
use crate::runner::Runner;
use crate::runner::Simulated;
use crate::scenario::CommandLine;
use crate::trace::Kind;

/// The kubectl verbs that can make a pod go.
const REMOVING: [&str; 8] = ["patch", "delete", "scale", "restart", "drain", "taint", "label", "apply"];

/// A kubectl call that can make pods go.
struct Command {
    /// Its position in the ledger.
    entry: usize,
    deletes: bool,
    /// Its words and the objects of its files; none if variables or a selector hide what it means.
    names: Option<Vec<String>>,
}

impl Command {
    fn names(&self, mut matches: impl FnMut(&str) -> bool) -> bool {
        self.names.as_ref().is_none_or(|names| names.iter().any(|name| matches(name)))
    }
}

/// Who deleted a pod, as the API server recorded it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Deleter {
    Kubectl,
    Scheduler,
    /// It removes the pod of a DataBackup.
    Fluid,
    TaintEviction,
    GarbageCollector,
    PodCollector,
    /// The controller of the pod's owner.
    Owner,
    /// Nobody else may delete a pod.
    Other,
}

impl Deleter {
    fn of(pod: &Object, agent: &str) -> Self {
        let mut owners = pod.meta.owner_references.iter().flatten();
        match agent {
            "kubectl" => Self::Kubectl,
            "kube-scheduler" => Self::Scheduler,
            "fluid" => Self::Fluid,
            _ if agent == Controller::TaintEviction.name() => Self::TaintEviction,
            _ if agent == Controller::GarbageCollector.name() => Self::GarbageCollector,
            _ if agent == Controller::PodGarbageCollector.name() => Self::PodCollector,
            _ if owners.any(|owner| agent == format!("{}-controller", owner.kind.to_lowercase())) => Self::Owner,
            _ => Self::Other,
        }
    }
}

/// When a pod was created, and when its containers started again.
struct Created {
    at: SimTime,
    /// Pods created before it.
    earlier: usize,
    restarts: u64,
    /// The start before the latest, and the latest. The creation counts as a start.
    starts: (SimTime, SimTime),
}

impl Created {
    fn follow_restarts(&mut self, pod: &Object, now: SimTime) {
        let containers = ["status.initContainerStatuses", "status.containerStatuses"]
            .into_iter()
            .filter_map(|list| pod.at(list)?.as_array());
        let restarts = containers.flatten().filter_map(|container| container["restartCount"].as_u64()).sum();
        if restarts > self.restarts {
            (self.restarts, self.starts) = (restarts, (self.starts.1, now));
        }
    }
}

#[derive(Default)]
pub(super) struct Causes {
    commands: Vec<Command>,
    /// By UID.
    created: BTreeMap<String, Created>,
    /// Why each pod was removed, by UID.
    removed: BTreeMap<String, Option<Cause>>,
    /// When the dataset and its runtime were last seen to stand.
    cache_stood: SimTime,
    unseen: UnseenPods,
    revision: u64,
}

impl Causes {
    pub fn removal_of(&self, pod: &str) -> Option<&Cause> {
        self.removed.get(pod)?.as_ref()
    }

    pub fn is_removed(&self, pod: &str) -> bool {
        self.removed.contains_key(pod)
    }

    pub fn removals(&self) -> usize {
        self.removed.len()
    }
}

impl Runner<'_, Simulated<'_>> {
    /// Enters a command in the ledger before it runs. Returns the entries to end when it has.
    pub(in crate::runner) fn before_command(&mut self, command: &CommandLine) -> Vec<usize> {
        let (step, now) = (command.to_string(), self.now());
        let mut entries = Vec::new();
        for call in command.line().calls() {
            let has = |verb: &str| {
                call.words.as_ref().map_or_else(|| step.contains(verb), |words| words.iter().any(|word| word == verb))
            };
            if call.program == "tachyon" && has("format") {
                self.audit();
                let cause = Cause { discards: true, ..Cause::other(&step) };
                let masters = self.system.auditor.evidence.masters.iter().cloned();
                entries.extend(
                    masters.map(|master| self.faults.ledger.open(&cause, Effect::JournalDestroyed(master), now)),
                );
            } else if has("quorum") && has("remove") {
                let named = |master: &&String| call.words.is_none() || step.contains(&format!("{master}:"));
                let masters = self.system.auditor.evidence.masters.iter().filter(named).cloned();
                entries
                    .extend(masters.map(|master| {
                        self.faults.ledger.open(&Cause::other(&step), Effect::QuorumRemove(master), now)
                    }));
            } else if call.program == "kubectl" && !has("exec") && REMOVING.into_iter().any(has) {
                let entry = self.faults.ledger.open(&Cause::other(&step), Effect::Reconfigured, now);
                let names = call.words.as_deref().and_then(|words| self.names_in(words));
                self.system.auditor.causes.commands.push(Command { entry, deletes: has("delete"), names });
                entries.push(entry);
            }
        }
        entries
    }

    /// Ends the entries of a command.
    pub(in crate::runner) fn after_command(&mut self, entries: &[usize], status: u8) {
        let (now, ledger) = (self.system.lab.now(), &mut self.faults.ledger);
        for &entry in entries {
            // Under a fault, an earlier attempt of a failed command may have taken effect.
            let refused = status != 0 && ledger.blocked(ledger.entries[entry].from, now).is_none();
            let entry = &mut ledger.entries[entry];
            entry.until = now;
            if refused && matches!(entry.effect, Effect::QuorumRemove(_)) {
                entry.effect = Effect::Refused;
            }
        }
    }

    /// The ledger entry of the latest command that may have deleted or scaled the object of this name.
    pub(in crate::runner) fn command_for(&self, object: &str) -> Option<&Entry> {
        let command =
            self.system.auditor.causes.commands.iter().rfind(|command| command.names(|name| name == object))?;
        Some(&self.faults.ledger.entries[command.entry])
    }

    fn names_in(&self, words: &[String]) -> Option<Vec<String>> {
        if words.iter().any(|word| word == "--all" || word.starts_with("-l") || word.starts_with("--selector")) {
            return None;
        }
        let (files, meta) = (self.files(), self.scenario.runtime.metadata());
        let mut names: Vec<String> = words.iter().flat_map(|word| word.split(['/', '='])).map(str::to_owned).collect();
        // This namespace says where the objects are, and is not one of them.
        if let Some(flag) = names.iter().position(|name| name == "-n" || name == "--namespace") {
            names.drain(flag..names.len().min(flag + 2));
        }
        for text in words.iter().filter_map(|word| files.text(word.rsplit('=').next()?)) {
            let documents = crate::scenario::documents::objects_in(&text);
            names.extend(
                documents.iter().filter_map(|document| document["metadata"]["name"].as_str()).map(str::to_owned),
            );
        }
        if words.iter().any(|word| word == "scale") {
            // Scaling a runtime scales only its workers.
            names
                .iter_mut()
                .filter(|name| **name == meta.name)
                .for_each(|name| *name = self.scenario.runtime.flavor().worker(name));
        }
        Some(names)
    }

    /// Notes the pods that were removed since the last look: by `fault`, if one has just struck.
    pub(in crate::runner) fn follow_pods(&mut self, fault: Option<&Cause>) {
        let Some(kubernetes) = &self.cluster.kubernetes else { return };
        if !self.system.auditor.causes.commands.is_empty() && !self.cache_goes() {
            self.system.auditor.causes.cache_stood = self.now();
        }
        let (now, causes) = (self.system.lab.now(), &mut self.system.auditor.causes);
        let mut removed = Vec::new();
        // By owner: how many pods were created before its newest one.
        let mut last_creations = BTreeMap::new();
        kubernetes.server.look(|store| {
            let since = std::mem::replace(&mut causes.revision, store.revision());
            let pods = (since != store.revision()).then(|| store.kinds().by_word("pods")).flatten();
            for event in pods.and_then(|pods| store.events_after(pods, since).ok()).into_iter().flatten() {
                let uid = event.object.uid();
                if let Some(owner) = expecting_owner(&event.object.meta).filter(|_| !causes.created.contains_key(uid)) {
                    causes.unseen.note_creation(owner);
                    last_creations.insert(owner.to_owned(), causes.created.len());
                }

                let earlier = causes.created.len();
                let new = Created { at: now, earlier, restarts: 0, starts: (now, now) };
                causes.created.entry(uid.to_owned()).or_insert(new).follow_restarts(&event.object, now);
                if (event.change == Change::Deleted || event.object.is_deleting()) && !causes.removed.contains_key(uid)
                {
                    causes.removed.insert(uid.to_owned(), None);
                    removed.push((event.object.clone(), causes.created.len()));
                }
            }
        });
        for (pod, created) in removed {
            let agent = kubernetes.server.deleter(pod.uid());
            let by = Deleter::of(&pod, agent.as_deref().unwrap_or_default());
            // Faults act on the store without a request.
            let cause = if agent.is_some() { self.why_removed(&pod, by) } else { fault.cloned() };
            if let Some(cause) = &cause {
                self.faults.ledger.add(cause, Effect::PodRemoved(pod.key.name.clone()), now);
            }

            let is_wanted = !matches!(by, Deleter::Owner | Deleter::GarbageCollector | Deleter::Fluid);
            if let Some(owner) = expecting_owner(&pod.meta).filter(|_| is_wanted)
                && last_creations.get(owner).is_none_or(|earlier| *earlier < created)
            {
                let causes = &mut self.system.auditor.causes;
                let since = causes.created[pod.uid()].at;
                causes.unseen.note_removal(owner, since, now, kubernetes.plane_host.0, &self.faults.ledger);
            }

            let explained = cause.is_some() || self.removed_by_rule(&pod, by, created);
            if !explained
                && by == Deleter::Owner
                && let Some(reason) = self.excuse_for_retries(&pod)
            {
                self.system.auditor.skip("L4", reason);
            } else {
                let what =
                    format!("{}: pod {} was removed", agent.as_deref().unwrap_or("the API server"), pod.key.name);
                self.system.auditor.evidence.exits.push(Exit { kind: ExitKind::Pod, what, at: now, explained });
            }
            self.system.auditor.causes.removed.insert(pod.uid().to_owned(), cause);
        }
    }

    /// Deletes a pod that has inherited a dead staging mount, as its operator would: it crashes for good, and its successor does not.
    pub(super) fn follow_dead_mounts(&mut self) {
        let (now, Some(kubernetes)) = (self.system.lab.now(), &mut self.cluster.kubernetes) else { return };
        let Some((node, pod)) = kubernetes.on_dead_mount(now) else { return };
        let hosts = [node, kubernetes.plane_host.0];
        let silenced = |entry: &&Entry| matches!(entry.effect, Effect::Blocked { host, .. } if hosts.contains(&host));
        let cause = self.faults.ledger.during(SimTime::ZERO, now).find(silenced).map(|entry| entry.cause.clone());
        if cause.is_some() && kubernetes.delete_pod(&pod) {
            let text = format!("{}: the pod is deleted", Reason::DeadStagingMount);
            self.system.lab.world.record(Some(node), Kind::Harness { what: "hazard", text });
            self.system.auditor.skip("L3", Reason::DeadStagingMount);
            self.follow_pods(cause.as_ref());
        }
    }

    /// The command that deleted the dataset or its runtime, if either is going or gone.
    pub(in crate::runner) fn teardown(&self) -> Option<Cause> {
        let meta = &self.scenario.dataset.metadata;
        let deletes = |command: &&Command| {
            // A command that the cache has outlived did not delete it.
            let ended = self.faults.ledger.entries[command.entry].until;
            command.deletes
                && self.system.auditor.causes.cache_stood.since(ended) <= RESPONSE
                && command.names(|name| name == meta.name || name == meta.namespace)
        };
        let command = self.system.auditor.causes.commands.iter().rfind(deletes).filter(|_| self.cache_goes())?;
        Some(Cause { discards: true, ..self.faults.ledger.entries[command.entry].cause.clone() })
    }

    /// The step that gave this deleter its reason.
    fn why_removed(&self, pod: &Object, by: Deleter) -> Option<Cause> {
        let (now, ledger, kubernetes) = (self.now(), &self.faults.ledger, self.cluster.kubernetes.as_ref()?);
        let name = pod.key.name.as_str();
        let owned_by = |owner: &str| name.strip_prefix(owner).is_some_and(|rest| rest.starts_with('-'));
        let stands = |owner: &OwnerReference| {
            self.object(&owner.kind.to_lowercase(), &pod.key.namespace, &owner.name)
                .is_some_and(|object| object.uid() == owner.uid && !object.is_deleting())
        };
        if by == Deleter::Other
            || by == Deleter::GarbageCollector && pod.meta.owner_references.iter().flatten().any(stands)
        {
            return None;
        }
        if let Some(cause) = self.teardown().filter(|_| owned_by(&self.scenario.dataset.metadata.name)) {
            return Some(cause);
        }
        let node = pod.at("spec.nodeName").and_then(Value::as_str);
        let host =
            kubernetes.nodes.iter().map(|node| &node.machine.id).find(|id| Some(&*id.node) == node).map(|id| id.host);
        let created = self.system.auditor.causes.created.get(pod.uid()).map(|created| created.at).unwrap_or_default();
        let on = |entry: &Entry, hosts: &[Option<HostId>]| matches!(entry.effect, Effect::Blocked { host, .. } if hosts.contains(&Some(host)));
        let tainted = |within| {
            ledger
                .during(before(now, within), now)
                .find(|entry| entry.effect.layer() == Some(Layer::Placement) && on(entry, &[host]))
        };
        // Its Job goes on making pods until Fluid's controller removes the finalizer.
        let of_deleted_load = |load: &str| {
            owned_by(&format!("{load}-loader-job"))
                && self.object("dataloads", &pod.key.namespace, load).is_none_or(|load| load.is_deleting())
        };
        let commanded = || {
            self.system.auditor.causes.commands.iter().rev().find_map(|command| {
                let entry = &ledger.entries[command.entry];
                // A controller with a stale cache may create one more pod. A node keeps its taint.
                let means = |named: &str| {
                    named == name && created <= entry.until
                        || (owned_by(named) || named == pod.key.namespace) && created.since(entry.until) <= REACTION
                        || Some(named) == node
                        || command.deletes && of_deleted_load(named)
                };
                command.names(means).then_some(entry)
            })
        };
        let unreachable = || {
            let tolerations = pod.at("spec.tolerations").and_then(Value::as_array).into_iter().flatten();
            let seconds = tolerations.filter_map(|toleration| toleration["tolerationSeconds"].as_u64()).min();
            // A pod without such a time tolerates a silent node for ever.
            let seconds = if by == Deleter::TaintEviction { seconds? } else { 0 };

            // A node that is back keeps its pods. The controllers may hear of that late.
            let mut recent = ledger.during(before(now, REACTION + RESPONSE), now);
            let is_back = !recent.any(|entry| on(entry, &[host, Some(kubernetes.plane_host.0)]));
            if is_back && node.is_some_and(|node| self.keeps_its_pods(node)) {
                return None;
            }

            let silent = before(now, Duration::from_secs(seconds));
            ledger
                .during(before(silent, REACTION), silent)
                .filter(|entry| on(entry, &[host, Some(kubernetes.plane_host.0)]))
                .max_by_key(|entry| entry.until)
        };
        let failed = || {
            let failed = pod.at("status.phase").is_some_and(|phase| phase == "Failed");
            ledger.during(created, now).find(|entry| failed && on(entry, &[host]))
        };
        // A request can outlive its command on a faulty link or server.
        let typed = || {
            commanded().filter(|command| {
                command.until >= now
                    || ledger.during(command.from, command.until).any(|entry| entry.effect.layer().is_some())
            })
        };
        let placed = || tainted(Duration::ZERO).or_else(commanded).or_else(|| tainted(REACTION));
        let entry = match by {
            Deleter::Kubectl => typed(),
            Deleter::GarbageCollector | Deleter::Fluid => commanded(),
            Deleter::TaintEviction | Deleter::PodCollector => placed().or_else(unreachable),
            // Of the owners, only a DaemonSet looks at its pods' nodes.
            Deleter::Owner if pod.meta.owner_references.iter().flatten().any(|owner| owner.kind == "DaemonSet") => {
                placed().or_else(failed)
            }
            Deleter::Owner => commanded().or_else(failed),
            Deleter::Scheduler | Deleter::Other => None,
        };
        entry.map(|entry| entry.cause.clone())
    }

    /// Whether a node exists, and has no taint that evicts.
    fn keeps_its_pods(&self, node: &str) -> bool {
        self.objects("nodes").iter().filter(|object| object.key.name == node).any(|object| {
            let mut taints = object.at("spec.taints").and_then(Value::as_array).into_iter().flatten();
            taints.all(|taint| taint["effect"] != "NoExecute")
        })
    }

    /// Upstream removes pods that have finished or were preempted, and after a fault surplus or unscheduled ones. A FUSE pod goes with the pods
    /// that needed it. `created` pods had been created when this one was removed.
    fn removed_by_rule(&self, pod: &Object, by: Deleter, created: usize) -> bool {
        let fuses = self.scenario.runtime.flavor().fuse(&self.scenario.runtime.metadata().name);
        let recent = self.faults.ledger.blocked(before(self.now(), REACTION), self.now()).is_some();
        let finished =
            |pod: &Object| pod.at("status.phase").is_some_and(|phase| phase == "Succeeded" || phase == "Failed");
        let priority = |pod: &Object| pod.at("spec.priority").and_then(Value::as_i64).unwrap_or(0);
        match by {
            Deleter::Owner => {}
            Deleter::Scheduler => return self.objects("pods").iter().any(|other| priority(other) > priority(pod)),
            Deleter::GarbageCollector | Deleter::PodCollector | Deleter::Fluid => return finished(pod),
            Deleter::Kubectl | Deleter::TaintEviction | Deleter::Other => return false,
        }
        let on_demand = pod.key.name.starts_with(&fuses) && self.fuses_on_demand();
        // Its own replacement does not make it surplus.
        let existed = |other: &Object| {
            self.system.auditor.causes.created.get(other.uid()).is_none_or(|other| other.earlier < created)
        };
        let sibling = |other: &&Arc<Object>| {
            !other.is_deleting()
                && !finished(other)
                && other.meta.owner_references == pod.meta.owner_references
                && existed(other)
        };
        let surplus = pod.meta.owner_references.iter().flatten().any(|owner| {
            let owner_object = self.object(&owner.kind.to_lowercase(), &pod.key.namespace, &owner.name);
            let part = |name| owner_object.as_ref().and_then(|object| object.at(name)).unwrap_or(&Value::Null);
            let left = self.objects("pods").iter().filter(sibling).count();
            is_surplus(&owner.kind, part("spec"), part("status"), left)
                || owner.kind == "ReplicaSet" && owner_object.as_ref().is_some_and(|set| self.rolled_out(set))
        });
        finished(pod)
            || on_demand
            || recent && (surplus || pod.at("spec.nodeName").is_none() || pod.key.name.starts_with(&fuses))
    }

    /// Why a Job that is out of retries may remove this pod: its last failed attempt met a fault, or the dead mount of an earlier one. The
    /// kubelet's back-off puts the restart that the Job counts minutes after that attempt.
    fn excuse_for_retries(&self, pod: &Object) -> Option<Reason> {
        let &Created { at: created, starts: (attempt, _), .. } = self.system.auditor.causes.created.get(pod.uid())?;
        let out_of_retries = |job: Arc<Object>| {
            let mut conditions = job.at("status.conditions").and_then(Value::as_array).into_iter().flatten();
            conditions.any(|condition| condition["status"] == "True" && condition["reason"] == "BackoffLimitExceeded")
        };
        let jobs = pod.meta.owner_references.iter().flatten().filter(|owner| owner.kind == "Job");
        if !jobs.filter_map(|job| self.object("job", &pod.key.namespace, &job.name)).any(out_of_retries) {
            return None;
        }
        let (now, ledger, since) = (self.now(), &self.faults.ledger, before(attempt, REACTION));
        let own = format!("/pods/{}/", pod.uid());
        let dead = |table: &MountTable| {
            let top = table
                .mounts()
                .iter()
                .rfind(|mount| mount.target.contains(&own) && matches!(mount.place.fs, FileSystem::Fuse { .. }));
            top.is_some_and(|mount| !table.answers(&mount.place.fs))
        };
        let mut nodes = self.cluster.kubernetes.iter().flat_map(|kubernetes| &kubernetes.nodes);
        if ledger.blocked(since, now).is_some() || self.core.is_out() || self.core.last_end() > since {
            Some(Reason::Blocked)
        } else {
            (ledger.blocked(created, now).is_some() && nodes.any(|node| node.machine.look_at_table(dead)))
                .then_some(Reason::DeadFuseMount)
        }
    }

    /// Whether a rollout has emptied this ReplicaSet: it wants no pods, and another one of its Deployment does.
    fn rolled_out(&self, set: &Object) -> bool {
        let empty = |set: &Object| set.at("spec.replicas").and_then(Value::as_u64) == Some(0);
        let succeeds = |other: &Arc<Object>| !empty(other) && other.meta.owner_references == set.meta.owner_references;
        empty(set) && set.meta.owner_references.is_some() && self.objects("replicasets").iter().any(succeeds)
    }

    /// A back-off counts only if a fault was active when the controller failed, and only up to upstream's limit.
    pub(super) fn follow_backoffs(&mut self) {
        let now = self.now();
        self.faults.ledger.entries.extend(self.system.auditor.causes.unseen.take_evident(now));

        for wait in self.system.auditor.logs.backoffs.take() {
            let plane = self.cluster.kubernetes.as_ref().map(|kubernetes| kubernetes.plane_host.0);
            let on_plane = |entry: &&Entry| matches!(entry.effect, Effect::Blocked { host, .. } if Some(host) == plane);
            let Some(cause) =
                self.faults.ledger.during(before(now, RESPONSE), now).find(on_plane).map(|entry| entry.cause.clone())
            else {
                continue;
            };
            self.faults.ledger.entries.push(Entry {
                cause,
                effect: Effect::Backoff,
                from: now,
                until: now + wait.min(RECOVERY + SHORT),
            });
        }
    }
}

/// Whether an owner has all the pods that it wants in the `left` active ones that remain.
fn is_surplus(kind: &str, spec: &Value, status: &Value, left: usize) -> bool {
    let count = |field: &str| spec[field].as_u64().unwrap_or(1).max(1);
    let ends = |condition: &Value| {
        condition["status"] == "True"
            && ["FailureTarget", "SuccessCriteriaMet", "Suspended"].iter().any(|end| condition["type"] == *end)
    };
    let wanted = match kind {
        "ReplicaSet" => count("replicas"),
        "Job" if status["conditions"].as_array().into_iter().flatten().any(ends) => 0,
        "Job" => {
            let uncounted = status["uncountedTerminatedPods"]["succeeded"].as_array().map_or(0, Vec::len);
            let succeeded = status["succeeded"].as_u64().unwrap_or(0) + uncounted as u64;
            count("parallelism").min(spec["completions"].as_u64().unwrap_or(u64::MAX).saturating_sub(succeeded))
        }
        _ => return false,
    };
    left as u64 >= wanted
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_that_its_owner_needs_is_not_surplus() {
        let condition = |kind, status| json!({"conditions": [{"type": kind, "status": status}]});
        let (two_of_three, none) = (json!({"parallelism": 2, "completions": 3}), Value::Null);
        let two_done = json!({"succeeded": 1, "uncountedTerminatedPods": {"succeeded": ["a"]}});
        for (kind, spec, status, left, surplus) in [
            ("ReplicaSet", &json!({"replicas": 3}), &none, 3, true),
            ("ReplicaSet", &json!({"replicas": 3}), &none, 2, false),
            ("Job", &json!({"parallelism": 2}), &none, 2, true),
            ("Job", &json!({"parallelism": 2}), &none, 1, false),
            ("Job", &none, &json!({"failed": 1}), 0, false),
            ("Job", &none, &condition("FailureTarget", "True"), 0, true),
            ("Job", &none, &condition("Suspended", "False"), 0, false),
            ("Job", &two_of_three, &two_done, 1, true),
            ("Job", &two_of_three, &json!({"succeeded": 1}), 1, false),
            ("StatefulSet", &json!({"replicas": 1}), &none, 1, false),
        ] {
            assert_eq!(is_surplus(kind, spec, status, left), surplus, "{kind} {spec} {status} {left}");
        }
    }
}
