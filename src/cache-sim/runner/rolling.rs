//! Finds the `rolling_update` steps that have replaced no pod. A command that succeeds is no proof of a fault.

use std::collections::BTreeSet;

use super::{Runner, System};
use crate::oracle::Goal;
use crate::scenario::shared_steps::rolled_set;
use crate::scenario::step::Run;

/// The annotation that `kubectl rollout restart` adds to the template of a set.
const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// A rolling update that has not replaced a pod yet.
pub(super) struct IdleUpdate {
    /// As the step names it, such as `statefulset/hbase-worker` or `deployment/web.shop`.
    set: String,
    /// The UIDs of the pods that existed before it.
    old_pods: BTreeSet<String>,
}

impl<S: System> Runner<'_, S> {
    /// Call it before each command.
    pub(super) fn note_rolling_update(&mut self, run: &Run) {
        let Some((set, kubernetes)) = rolled_set(run).zip(self.cluster.kubernetes.as_ref()) else { return };

        let old_pods = kubernetes.objects("pods").iter().map(|pod| pod.uid().to_owned()).collect();
        self.idle_updates.push(IdleUpdate { set: set.into(), old_pods });
    }

    /// Forgets the updates that have acted. Call it before each step, because a step may remove the new pods.
    pub(super) fn follow_rolling_updates(&mut self) {
        let Some(kubernetes) = self.cluster.kubernetes.as_ref().filter(|_| !self.idle_updates.is_empty()) else {
            return;
        };
        let pods = kubernetes.objects("pods");

        self.idle_updates.retain(|update| {
            let name = update.set.rsplit('/').next().unwrap_or_default();
            let (name, namespace) = name.split_once('.').unwrap_or((name, "default"));
            let prefix = format!("{name}-");

            !pods.iter().any(|pod| {
                let is_of_set = pod.key.namespace == namespace && pod.key.name.starts_with(&prefix);
                let annotations = pod.meta.annotations.as_ref();
                let is_restarted = annotations.is_some_and(|annotations| annotations.contains_key(RESTARTED_AT));
                is_of_set && is_restarted && !update.old_pods.contains(pod.uid())
            })
        });
    }

    /// What the scenario has waited for in vain. Call it once, at the end of the run.
    pub(super) fn take_goals(&mut self) -> Vec<Goal> {
        self.follow_rolling_updates();

        // In a storm's plan, a fault without effect is only a weaker storm.
        if !self.scenario.spec.is_plan() {
            for IdleUpdate { set, .. } in &self.idle_updates {
                let name = format!("`rolling_update {set}` had no effect: a pod must be replaced");
                self.goals.push(Goal { name, reached: 0 });
            }
        }
        std::mem::take(&mut self.goals)
    }
}
