//! What a cluster comes to after the heal: pods ready or gone, the dataset bound and mounted, mounts that answer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;
use stormglass_kube::apiserver::ApiFailure;
use stormglass_kube::fluid::api::Mount;
use stormglass_kube::fluid::probe::PodRef;
use stormglass_kube::store::Object;

use crate::base::SimTime;
use crate::deployment::cluster::Cluster;
use crate::deployment::kubernetes::Kubernetes;
use crate::erased;
use crate::oracle::Reason;
use crate::oracle::cluster::{Aim, BACK_OFF_MAX, DATASET_CONVERGES, MOUNTS_CONVERGE, PODS_CONVERGE, PODS_GO};
use crate::oracle::deadlines::{RECOVERY, RESPONSE};
use crate::oracle::fault_ledger::{Effect, FaultLedger, Layer};
use crate::runner::derived::Derived;
use crate::runner::observers::rows::chain::failed_plane;
use crate::scenario::{ExpectedVerdict, Scenario};

/// All aims by what they are about.
#[derive(Default)]
pub(crate) struct Aims {
    aims: BTreeMap<String, Aim>,
    /// Each object, with what is wrong with it.
    objects: Derived<Vec<(String, Option<String>)>>,
    looked: bool,
    /// When an aim last changed its state, came or went.
    pub moved: SimTime,
    /// Why aims were left out at the last look.
    pub excused: Vec<Reason>,
    /// The objects that the cluster had no room for before any fault.
    pub unreachable: Vec<String>,
    /// A container that crashed again and again had to wait until it might start, and the dataset with it. A controller waits as
    /// long for the event of a pod that came and went while its watch was expired.
    backed_off: bool,
}

impl Aims {
    /// Looks at everything that should come to something. What is gone is no aim any more.
    pub fn look(
        &mut self,
        cluster: &Cluster,
        kubernetes: &Kubernetes,
        scenario: &Scenario,
        ledger: &FaultLedger,
        now: SimTime,
    ) {
        self.looked = true;
        self.excused.clear();
        let meta = &scenario.dataset.metadata;
        let all = kubernetes.objects("pods");
        self.backed_off |= all.iter().any(backs_off) && ledger.blocked(SimTime::ZERO, now).is_some()
            || failed_plane(kubernetes, &[ApiFailure::Expired]) > 0;
        let mut seen = pods(kubernetes, scenario, &all, ledger, &mut self.excused);
        if let Some(dataset) = kubernetes.object("datasets", &meta.namespace, &meta.name) {
            let within = DATASET_CONVERGES + if self.backed_off { BACK_OFF_MAX } else { Duration::ZERO };
            seen.push(bound(&dataset, scenario, within));
            let missed = || {
                ledger.journal_damage(SimTime::ZERO, now).is_some()
                    && restart_hidden_by_timestamps(kubernetes, scenario)
            };
            match mounted(&dataset, cluster, scenario, within) {
                Some((_, _, is, _)) if is.starts_with("without ") && missed() => {
                    self.excused.push(Reason::RemountMissed)
                }
                aim => seen.extend(aim),
            }
        }
        if scenario.spec.verdict == ExpectedVerdict::ByBudget {
            let aim = |(what, wrong): (String, Option<String>)| {
                (what, "settled".into(), wrong.unwrap_or_else(|| "settled".into()), PODS_CONVERGE)
            };
            let objects = self.objects.at(kubernetes.decisive_revision(), || super::objects::look(kubernetes));
            seen.extend(objects.into_iter().map(aim));
        }
        seen.extend(mounts(kubernetes, scenario, ledger, &mut self.excused));
        let mut next = BTreeMap::new();
        for (what, wanted, is, within) in seen {
            if is != wanted && self.unreachable.contains(&what) {
                self.excused.push(Reason::Blocked);
                continue;
            }
            let before = self.aims.get(&what).filter(|aim| aim.seen == aim.wanted).and_then(|aim| aim.since);
            let since = (is == wanted).then(|| before.unwrap_or(now));
            let within = if scenario.is_storm() { RECOVERY } else { within };
            next.insert(what.clone(), Aim { what, wanted, seen: is, since, within });
        }

        let is_unchanged = |aim: &Aim| self.aims.get(&aim.what).is_some_and(|before| before.seen == aim.seen);
        if next.len() != self.aims.len() || !next.values().all(is_unchanged) {
            self.moved = now;
        }
        self.aims = next;
    }

    /// Gives every aim this bound.
    pub fn limit_to(&mut self, limit: Duration) {
        for aim in self.aims.values_mut() {
            aim.within = limit;
        }
    }

    /// Whether waiting shows nothing more: each is reached, or was due.
    pub fn decided(&self, healed: SimTime, now: SimTime) -> bool {
        self.looked && self.aims.values().all(|aim| aim.since.is_some() || now.since(healed) > aim.within + RESPONSE)
    }

    /// All of them; none before the first sample.
    pub fn all(&self) -> Option<impl Iterator<Item = &Aim> + Clone> {
        self.looked.then(|| self.aims.values())
    }

    /// Whether the masters lack a mount of the dataset.
    pub fn unmounted(&self) -> bool {
        self.excused.contains(&Reason::RemountMissed) || self.aims.values().any(|aim| aim.seen.starts_with("without "))
    }

    /// All of them.
    pub fn told(self) -> Vec<Aim> {
        self.aims.into_values().collect()
    }
}

fn backs_off(pod: &Arc<Object>) -> bool {
    let rows = pod.at("status.containerStatuses").and_then(Value::as_array).into_iter().flatten();
    rows.into_iter().any(|row| row.pointer("/state/waiting/reason").is_some_and(|why| why == "CrashLoopBackOff"))
}

/// What, as it should be, as it is, within how long.
type Seen = (String, String, String, Duration);

fn pods(
    kubernetes: &Kubernetes,
    scenario: &Scenario,
    pods: &[Arc<Object>],
    ledger: &FaultLedger,
    excused: &mut Vec<Reason>,
) -> Vec<Seen> {
    let aim = |pod: &Arc<Object>| {
        let aim = pod_aim(&pod.meta, pod.body.get("status").unwrap_or(&Value::Null))?;
        let late = aim.1 == "Ready" && aim.2 != "Ready";
        // A pod of its own that is not restarted and lost its node is over, and nobody makes another.
        let over = scenario.spec.verdict == ExpectedVerdict::ByBudget
            && aim.2 == "Failed"
            && node_was_hit(kubernetes, pod, ledger);
        if late && (over || waits(kubernetes, pod, pods, &scenario.dataset.metadata.name)) {
            excused.push(Reason::Blocked);
            return None;
        }
        Some(aim)
    };
    pods.iter().filter_map(aim).collect()
}

fn node_was_hit(kubernetes: &Kubernetes, pod: &Object, ledger: &FaultLedger) -> bool {
    let own = kubernetes
        .nodes
        .iter()
        .map(|node| &node.machine.id)
        .find(|id| pod.at("spec.nodeName").is_some_and(|name| *name == *id.node));
    own.is_some_and(|own| {
        ledger.entries.iter().any(|entry| matches!(entry.effect, Effect::Blocked { host, .. } if host == own.host))
    })
}

/// Whether a pod wants a disk that one node at a time may have, and another has it: it waits for as long as that one's pod stays. Or one
/// that nobody asked for; that of the `dataset` is Fluid's to ask for.
fn waits(kubernetes: &Kubernetes, pod: &Object, pods: &[Arc<Object>], dataset: &str) -> bool {
    let node = |pod: &Object| pod.at("spec.nodeName").and_then(Value::as_str).map(str::to_owned);
    let over = |pod: &Object| matches!(pod.at("status.phase").and_then(Value::as_str), Some("Succeeded" | "Failed"));
    let elsewhere = |other: &&Arc<Object>| !over(other) && node(other).is_some() && node(other) != node(pod);
    let namespace = pod.meta.namespace.as_deref().unwrap_or_default();
    let neighbours = || pods.iter().filter(|other| other.meta.namespace == pod.meta.namespace).filter(elsewhere);
    claims(pod).any(|name| {
        let Some(claim) = kubernetes.object("persistentvolumeclaims", namespace, name) else { return name != dataset };
        let modes = claim.at("spec.accessModes").and_then(Value::as_array);
        modes.is_some_and(|modes| modes.iter().all(|mode| mode == "ReadWriteOnce"))
            && neighbours().any(|other| claims(other).any(|theirs| theirs == name))
    })
}

/// The claims of a pod's volumes.
pub(crate) fn claims(pod: &Object) -> impl Iterator<Item = &str> {
    let volumes = pod.at("spec.volumes").and_then(Value::as_array).into_iter().flatten();
    volumes.filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())
}

fn pod_aim(meta: &ObjectMeta, status: &Value) -> Option<Seen> {
    let text = |part: &Option<String>| part.clone().unwrap_or_default();
    let what = format!("pod {}/{}", text(&meta.namespace), text(&meta.name));
    if meta.deletion_timestamp.is_some() {
        let grace = meta.deletion_grace_period_seconds.unwrap_or(0).max(0).unsigned_abs();
        return Some((what, "gone".into(), "Terminating".into(), PODS_GO + Duration::from_secs(grace)));
    }
    let phase = status["phase"].as_str().unwrap_or_default().to_owned();
    if phase == "Failed" && meta.owner_references.as_ref().is_some_and(|owners| !owners.is_empty()) {
        // It is over; its owner has made another one.
        return None;
    }
    let conditions = status["conditions"].as_array();
    let ready = conditions.into_iter().flatten().any(|c| c["type"] == "Ready" && c["status"] == "True");
    let is = if ready { "Ready".into() } else { phase };
    // A job's pod that has ended well has come to what it should.
    let wanted = if is == "Succeeded" { "Succeeded" } else { "Ready" };
    Some((what, wanted.into(), is, PODS_CONVERGE))
}

fn bound(dataset: &Object, scenario: &Scenario, within: Duration) -> Seen {
    let meta = &scenario.dataset.metadata;
    let phase = dataset.at("status.phase").and_then(Value::as_str).unwrap_or_default().to_owned();
    (format!("dataset {}/{}", meta.namespace, meta.name), "Bound".into(), phase, within)
}

/// The masters know every mount that the dataset asks for.
fn mounted(dataset: &Object, cluster: &Cluster, scenario: &Scenario, within: Duration) -> Option<Seen> {
    let mounts = erased::from_value::<Vec<Mount>>(dataset.at("spec.mounts")?).ok()?;
    let known = cluster.leader().and_then(|leader| cluster.facts(leader)).map(|facts| facts.mounts);
    let is = match known {
        None => "not known: no master leads".to_owned(),
        Some(known) => {
            let lacks: Vec<String> = mounts.iter().map(Mount::path).filter(|path| !known.contains(path)).collect();
            if lacks.is_empty() { "whole".to_owned() } else { format!("without {}", lacks.join(", ")) }
        }
    };
    let meta = &scenario.dataset.metadata;
    let what = format!("mount table of dataset {}/{}", meta.namespace, meta.name);
    Some((what, "whole".into(), is, within))
}

/// Whether a master began anew so soon after the mounting that Fluid, upstream as here, cannot know: it compares whole seconds of two
/// machines' clocks.
fn restart_hidden_by_timestamps(kubernetes: &Kubernetes, scenario: &Scenario) -> bool {
    if scenario.spec.verdict != ExpectedVerdict::ByBudget {
        return false;
    }
    let (meta, flavor) = (scenario.runtime.metadata(), scenario.runtime.flavor());
    let runtime = kubernetes.object(&format!("{}runtimes", flavor.word()), &meta.namespace, &meta.name);
    let master = PodRef::master(flavor, &meta.namespace, &meta.name);
    let pod = kubernetes.object("pods", &master.namespace, &master.name);
    let (Some(runtime), Some(pod)) = (runtime, pod) else { return false };
    let rows = pod.at("status.containerStatuses").and_then(Value::as_array).into_iter().flatten();
    let own = rows.into_iter().find(|row| row["name"] == master.container.as_str());
    let started = own.and_then(|row| row.pointer("/state/running/startedAt"));
    same_second(runtime.at("status.mountTime"), started)
}

/// Whether a start does not look later than a mounting, and may have been.
fn same_second(mounted: Option<&Value>, started: Option<&Value>) -> bool {
    let second = |time: Option<&Value>| Some(time?.as_str()?.parse::<Timestamp>().ok()?.as_second());
    matches!((second(mounted), second(started)), (Some(mounted), Some(started)) if (0..=1).contains(&(mounted - started)))
}

/// The topmost mount at each place answers. Where Fluid recovers none, pods keep those of a dead fuse until somebody makes them anew: in
/// a storm nobody does.
fn mounts(kubernetes: &Kubernetes, scenario: &Scenario, ledger: &FaultLedger, excused: &mut Vec<Reason>) -> Vec<Seen> {
    let recovers = scenario.spec.kubernetes.as_ref().is_some_and(|kubernetes| kubernetes.fuse_recovery);
    let all_due = recovers || scenario.spec.verdict != ExpectedVerdict::ByBudget;
    let mut all = Vec::new();
    for node in &kubernetes.nodes {
        let table = node.machine.table();
        let mut places: BTreeMap<&str, bool> = BTreeMap::new();
        for mount in table.mounts().iter() {
            places.insert(&mount.target, table.answers(&mount.place.fs));
        }
        let fuses = scenario.runtime.flavor().fuse(&scenario.runtime.metadata().name);
        let ended = ledger.entries.iter().any(|entry| match &entry.effect {
            Effect::Blocked { layer: Layer::Process, member, host } => {
                member.starts_with(&fuses) && *host == node.machine.id.host
            }
            Effect::PodRemoved(pod) => pod.starts_with(&fuses),
            _ => false,
        });
        let dead = places.extract_if(.., |target, answers| !all_due && ended && !*answers && target.contains("/pods/"));
        excused.extend(dead.map(|_| Reason::DeadFuseMount));
        let name = &node.machine.id.node;
        all.extend(places.into_iter().map(|(target, answers)| {
            let is = if answers { "answers" } else { "is not connected" };
            (format!("mount {target} on {name}"), "answers".into(), is.into(), MOUNTS_CONVERGE)
        }));
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn aim_of(status: Value, meta: Value) -> Option<(String, String)> {
        let meta = serde_json::from_value(meta).unwrap();
        pod_aim(&meta, &status).map(|(_, wanted, is, _)| (wanted, is))
    }

    #[test]
    fn a_pod_comes_to_be_ready_or_gone() {
        let ready = json!({ "phase": "Running", "conditions": [{ "type": "Ready", "status": "True" }] });
        let owned = json!({ "ownerReferences": [{ "kind": "ReplicaSet" }] });
        let going = json!({ "deletionTimestamp": "2022-04-19T09:11:54Z", "deletionGracePeriodSeconds": 30 });
        for (status, meta, want) in [
            (ready.clone(), json!({}), Some(("Ready", "Ready"))),
            (json!({ "phase": "Pending" }), json!({}), Some(("Ready", "Pending"))),
            (Value::Null, json!({}), Some(("Ready", ""))),
            (json!({ "phase": "Succeeded" }), json!({}), Some(("Succeeded", "Succeeded"))),
            (json!({ "phase": "Failed" }), json!({}), Some(("Ready", "Failed"))),
            (json!({ "phase": "Failed" }), owned, None),
            (ready, going, Some(("gone", "Terminating"))),
        ] {
            let want = want.map(|(wanted, is)| (wanted.to_owned(), is.to_owned()));
            assert_eq!(aim_of(status.clone(), meta), want, "{status}");
        }
    }

    #[test]
    fn a_master_that_began_within_the_second_of_the_mounting_looks_like_the_one_before() {
        for (mounted, started, same) in
            [("54", "54", true), ("55", "54", true), ("54", "55", false), ("56", "54", false)]
        {
            let at = |second| json!(format!("2022-04-19T09:11:{second}Z"));
            assert_eq!(same_second(Some(&at(mounted)), Some(&at(started))), same, "{mounted} {started}");
        }
        assert!(!same_second(None, Some(&json!("2022-04-19T09:11:54Z"))));
    }

    #[test]
    fn waiting_ends_when_all_is_reached_or_late() {
        let aim = |since| Aim {
            what: "pod".into(),
            wanted: "Ready".into(),
            seen: String::new(),
            since,
            within: Duration::from_secs(60),
        };
        let at = SimTime::from_secs;
        let mut aims = Aims::default();
        assert!(!aims.decided(at(0), at(1)), "nobody has looked yet");
        aims.looked = true;
        assert!(aims.decided(at(0), at(1)));
        aims.aims.insert("a".into(), aim(None));
        aims.aims.insert("b".into(), aim(Some(at(1))));
        assert!(!aims.decided(at(0), at(60)));
        assert!(aims.decided(at(0), at(100)), "it is late");
    }
}
