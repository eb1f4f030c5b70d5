//! What a scenario must give back: counted before it begins and after all that it made was taken down.

use std::collections::BTreeMap;

use stormglass_kube::csi::mount::MountTable;
use stormglass_kube::store::{Object, Selection};

use crate::deployment::kubernetes::Kubernetes;
use crate::oracle::cluster::ResourceCount;

/// Kinds whose objects come and go by themselves.
const PASSING: [&str; 4] = ["Event", "Lease", "EndpointSlice", "Endpoints"];

/// Counts by name.
type Counts = BTreeMap<String, u64>;

/// Mounts on top of each other that a correct plugin leaves at one place: it cuts the stack at the look after.
const STACK_MOST: u64 = 51;

/// Counts before the scenario, and the most there was of what can heap up.
#[derive(Default)]
pub(crate) struct Resources {
    baseline: Option<Counts>,
    /// The deepest stack of mounts at one place, by node.
    stacks: Counts,
}

fn count(kubernetes: &Kubernetes) -> Counts {
    let mut counts = Counts::new();
    // Of all nodes together: what was driven from one and stays, such as Fluid's controllers, runs on another.
    let mut containers = 0;
    for node in &kubernetes.nodes {
        let name = &node.machine.id.node;
        containers += node.machine.containers(|all| all.iter().filter(|container| container.runs()).count());
        counts.insert(format!("mounts on {name}"), node.machine.table().mounts().len() as u64);
    }
    counts.insert("containers".into(), containers as u64);
    counts.insert("volumes in use".into(), kubernetes.shown().len() as u64);
    kubernetes.server.look(|store| {
        for (id, kind) in store.kinds().iter().filter(|(_, kind)| !PASSING.contains(&kind.kind.as_ref())) {
            let objects =
                store.list(id, &Selection::default()).filter(|object| !is_of_a_user(&kind.kind, object)).count();
            counts.insert(format!("objects of kind {}", kind.kind), objects as u64);
        }
    });
    counts
}

/// Whether somebody made it by hand and nobody has deleted it or its owner: it is theirs to keep.
fn is_of_a_user(kind: &str, object: &Object) -> bool {
    let may_stay = match kind {
        "Pod" | "PodDisruptionBudget" => true,
        // Fluid adds a finalizer once it has found the dataset. The operation must then go with that dataset.
        "DataLoad" | "DataBackup" => object.meta.finalizers.as_ref().is_none_or(Vec::is_empty),
        _ => false,
    };

    may_stay && object.meta.owner_references.is_none() && !object.is_deleting()
}

impl Resources {
    /// The scenario begins now.
    pub fn begin(&mut self, kubernetes: &Kubernetes) {
        self.baseline = Some(count(kubernetes));
    }

    /// Follows what can heap up.
    pub fn look(&mut self, kubernetes: &Kubernetes) {
        for node in &kubernetes.nodes {
            let (depth, name) = (node.machine.look_at_table(MountTable::deepest) as u64, &node.machine.id.node);
            match self.stacks.get_mut(name) {
                Some(most) => *most = depth.max(*most),
                None => drop(self.stacks.insert(name.clone(), depth)),
            }
        }
    }

    /// Whether there is no more of anything than before.
    pub fn back(&self, kubernetes: &Kubernetes) -> bool {
        let Some(baseline) = &self.baseline else { return true };
        count(kubernetes).iter().all(|(what, now)| *now <= baseline.get(what).copied().unwrap_or(0))
    }

    /// What was heaped up; and for a scenario that has taken down what it made, all counts. What stands has not been given back
    /// yet.
    pub fn told(&self, kubernetes: &Kubernetes, torn_down: bool) -> Vec<ResourceCount> {
        let stack = |(node, peak): (&String, &u64)| {
            let what = format!("mounts at one place on {node}");
            ResourceCount { what, baseline: 0, end: 0, peak: *peak, most: Some(STACK_MOST) }
        };
        let mut all: Vec<_> = self.stacks.iter().map(stack).collect();
        if let Some(baseline) = self.baseline.as_ref().filter(|_| torn_down) {
            let told = |(what, end): (String, u64)| {
                let before = baseline.get(&what).copied().unwrap_or(0);
                // Nothing is promised of the most there was at once.
                ResourceCount { baseline: before, end, peak: end, most: None, what }
            };
            all.extend(count(kubernetes).into_iter().map(told));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use k8s_openapi::jiff::Timestamp;
    use serde_json::{Value, json};

    use super::*;
    use crate::base::Seed;
    use stormglass_kube::kind::Kinds;
    use stormglass_kube::store::{Store, StoreConfig, Validation};

    /// Whether an object of this kind and with this metadata may outlast a teardown.
    fn may_stay(kind: &str, metadata: &Value) -> bool {
        let kinds = Arc::new(Kinds::builtin());
        let now = Timestamp::UNIX_EPOCH;
        let mut store = Store::new(kinds.clone(), StoreConfig::default(), Seed(1).stream("store", 0), now);

        // The rule reads only the metadata, which any object can carry.
        let id = kinds.by_word("configmaps").unwrap();
        let body = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
        let object = store.create(id, "default", body, Validation::Warn, now).unwrap();

        is_of_a_user(kind, &object)
    }

    #[test]
    fn what_a_controller_had_to_remove_is_a_leak_beside_the_objects_of_a_user() {
        let plain = json!({"name": "a"});
        let owner = json!({"apiVersion": "data.fluid.io/v1alpha1", "kind": "Dataset", "name": "demo", "uid": "1"});
        let owned = json!({"name": "a", "ownerReferences": [owner]});
        let held = json!({"name": "a", "finalizers": ["fluid.io/load"]});

        for kind in ["Pod", "PodDisruptionBudget", "DataLoad", "DataBackup"] {
            assert!(may_stay(kind, &plain), "{kind}");
            assert!(!may_stay(kind, &owned), "{kind}");
        }
        assert!(!may_stay("DataLoad", &held));
        assert!(!may_stay("ConfigMap", &plain));
    }
}
