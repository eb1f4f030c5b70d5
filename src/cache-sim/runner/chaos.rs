//! Stands in for Chaos Mesh's controller: each experiment that is created becomes a fault, until it ends or is deleted.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::Value;
use stormglass_kube::matching::selector::labels_match;
use stormglass_kube::store::Object;

use super::Runner;
use super::Simulated;
use crate::base::Stream;
use crate::oracle::Goal;
use crate::scenario::chaos::{Action, Experiment, KINDS, Mode, Pods, Selector};
use crate::scenario::fault::{Degrade, Partition, Stop};
use crate::scenario::{Fault, Scenario, Target, Targets};

/// The experiments that were seen, by uid, each with the number of its fault if it had one.
pub(super) struct Experiments(Option<BTreeMap<String, Option<usize>>>);

impl Experiments {
    /// A scenario without such a file is never searched for them.
    pub(super) fn of(scenario: &Scenario) -> Self {
        Self(scenario.files.values().any(|text| text.contains("chaos-mesh.org/")).then(BTreeMap::new))
    }
}

impl Runner<'_, Simulated<'_>> {
    pub(super) fn follow_experiments(&mut self) {
        let Some(mut seen) = self.system.experiments.0.take() else { return };
        let paused =
            |object: &Arc<Object>| has(object.meta.annotations.as_ref(), "experiment.chaos-mesh.org/pause", "true");
        let wanted: Vec<_> =
            KINDS.iter().flat_map(|(_, plural)| self.objects(plural)).filter(|object| !paused(object)).collect();
        seen.retain(|uid, fault| {
            let stays = wanted.iter().any(|object| object.uid() == uid);
            fault
                .iter()
                .filter(|_| !stays)
                .for_each(|number| self.faults.injector.make_due(*number, self.system.lab.now()));
            stays
        });
        for object in &wanted {
            if !seen.contains_key(object.uid()) {
                let begun = self.begin_experiment(object);
                // An experiment without effect must not pass.
                let failed =
                    |why: &String| Goal { name: format!("the experiment {} {why}", object.key.name), reached: 0 };
                self.goals.extend(begun.as_ref().err().map(failed));
                seen.insert(object.uid().to_owned(), begun.ok().flatten());
            }
        }
        self.system.experiments.0 = Some(seen);
    }

    /// Gives the number of its fault; none if the seed chose no pod.
    fn begin_experiment(&mut self, object: &Object) -> Result<Option<usize>, String> {
        let experiment = Experiment::of(&object.to_value()).map_err(|(_, why, _)| format!("is invalid: {why}"))?;
        let mut chance = self.seed.fork("chaos", 0).stream(&object.key.name, self.faults.count() as u64);
        let chosen = self.choose(&experiment.pods, &object.key.namespace, &mut chance)?;
        let other =
            experiment.target.as_ref().map(|pods| self.choose(pods, &object.key.namespace, &mut chance)).transpose()?;
        if chosen.is_empty() || other.as_ref().is_some_and(Vec::is_empty) {
            return Ok(None);
        }
        let names = |pods: &[(usize, Arc<Object>)]| {
            Targets(
                pods.iter().map(|(member, _)| Target::Host(self.cluster.members[*member].plan.name.clone())).collect(),
            )
        };
        // Without a target, the kubelet still reaches the control plane.
        let (from, to) =
            (names(&chosen), other.as_deref().map_or_else(|| Targets(vec![Target::Nodes, Target::UnderStores]), names));
        let (direction, lasting, number) = (experiment.direction, experiment.duration, self.faults.count());
        let degrade = |latency, loss| {
            Fault::Degrade(Degrade {
                from: from.clone(),
                to: to.clone(),
                direction,
                latency,
                loss,
                burst: None,
                lasting,
            })
        };
        let kill = Fault::Kill(Stop { target: from.clone(), restart_after: None });
        let fault = match &experiment.action {
            Action::PodKill => Fault::DeletePod(from.clone()),
            Action::PodFailure => kill,
            Action::ContainerKill(names) => {
                let main = |pod: &Object| {
                    pod.at("spec.containers").and_then(|all| all[0]["name"].as_str()).unwrap_or_default().to_owned()
                };
                if let Some((_, pod)) = chosen.iter().find(|(_, pod)| !names.contains(&main(pod))) {
                    return Err(format!("names no container of {}; write {}", pod.key.name, main(pod)));
                }
                kill
            }
            Action::Partition => Fault::Partition(Partition { from: from.clone(), to: to.clone(), direction, lasting }),
            Action::Delay(latency) => degrade(Some(*latency), None),
            Action::Loss(odds) => degrade(None, Some(*odds)),
        };
        self.inject(&fault);
        if let (Action::PodFailure, Some(kubernetes)) = (&experiment.action, &self.cluster.kubernetes) {
            for (member, pod) in chosen {
                kubernetes.hold_pod(pod.uid(), true);
                self.faults.undo_with(
                    number,
                    member,
                    lasting.map(|span| self.system.lab.now() + span.0),
                    move |site| {
                        site.cluster.kubernetes.iter().for_each(|own| own.hold_pod(pod.uid(), false));
                    },
                );
            }
        }
        Ok(Some(number))
    }

    /// The pods that the selector and the mode choose, each with its member.
    fn choose(&self, pods: &Pods, namespace: &str, chance: &mut Stream) -> Result<Vec<(usize, Arc<Object>)>, String> {
        let mut all = Vec::new();
        for pod in self.objects("pods").into_iter().filter(|pod| self.selects(&pods.selector, namespace, pod)) {
            let member = self.cluster.members.iter().position(|member| member.pod.as_deref() == Some(pod.uid()));
            let why =
                || format!("selects {}, which is not a running master, worker or FUSE pod of the dataset", pod.key);
            all.push((member.ok_or_else(why)?, pod));
        }
        if all.is_empty() {
            return Err("selects no pod".into());
        }
        let share = |percent: u64| (all.len() * percent as usize).div_ceil(100);
        let count = match pods.mode {
            Mode::AtMost(count) => count,
            Mode::Percent(percent) => share(percent),
            Mode::RandomPercent(most) => share(chance.below(most + 1)),
        };
        while all.len() > count {
            all.remove(chance.below(all.len() as u64) as usize);
        }
        Ok(all)
    }

    fn selects(&self, selector: &Selector, namespace: &str, pod: &Object) -> bool {
        if !selector.pods.is_empty() {
            return selector.pods.get(&pod.key.namespace).is_some_and(|names| names.contains(&pod.key.name));
        }
        let field = |path: &str| match path {
            "metadata.name" => pod.key.name.clone(),
            "metadata.namespace" => pod.key.namespace.clone(),
            _ => pod.at(path).and_then(Value::as_str).unwrap_or_default().to_owned(),
        };
        let labels = LabelSelector {
            match_labels: Some(selector.label_selectors.clone()),
            match_expressions: Some(selector.expression_selectors.clone()),
        };
        let node = field("spec.nodeName");
        let labelled = |node: Arc<Object>| {
            selector.node_selectors.iter().all(|(key, value)| has(node.meta.labels.as_ref(), key, value))
        };
        let on_node = selector.nodes.is_empty() && selector.node_selectors.is_empty()
            || selector.nodes.contains(&node)
            || !selector.node_selectors.is_empty() && self.object("nodes", "", &node).is_some_and(labelled);
        let in_namespace = if selector.namespaces.is_empty() {
            pod.key.namespace == namespace
        } else {
            selector.namespaces.contains(&pod.key.namespace)
        };
        in_namespace
            && on_node
            && labels_match(&labels, pod.meta.labels.as_ref())
            && selector.annotation_selectors.iter().all(|(key, value)| has(pod.meta.annotations.as_ref(), key, value))
            && selector.field_selectors.iter().all(|(path, value)| field(path) == *value)
            && (selector.pod_phase_selectors.is_empty()
                || selector.pod_phase_selectors.contains(&field("status.phase")))
    }
}

fn has(map: Option<&BTreeMap<String, String>>, key: &str, value: &str) -> bool {
    map.and_then(|map| map.get(key)).is_some_and(|own| own == value)
}
