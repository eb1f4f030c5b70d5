//! Nodes on which the manifests' pods can be scheduled.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::manifests::{Manifests, items};

const HOSTNAME: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";

/// Label values that satisfy a role, by key.
type Wanted = BTreeMap<String, Vec<String>>;

/// One node.
pub(super) struct Node {
    pub name: String,
    pub zone: String,
    pub labels: BTreeMap<String, String>,
}

impl Manifests {
    /// What the masters ask of their nodes, and what the workers and FUSE pods do.
    fn wanted(&self) -> (Wanted, Wanted) {
        let (mut masters, mut workers) = (Wanted::new(), Wanted::new());
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        for (dataset, runtime) in &self.pairs {
            let spec = runtime.object.spec();
            let selector = |role: &str| {
                spec[role]["nodeSelector"]
                    .as_object()
                    .into_iter()
                    .flatten()
                    .map(|(key, value)| (key.clone(), vec![text(value)]))
            };
            masters.extend(selector("master"));
            let restore = dataset.object.spec.data_restore_location.as_ref();
            if let Some(node) = restore.and_then(|restore| restore.node_name.clone()) {
                masters.insert(HOSTNAME.into(), vec![node]);
            }
            workers.extend(selector("worker").chain(selector("fuse")));
            let affinity = json!(dataset.object.spec.node_affinity);
            for rule in items(&affinity["required"]["nodeSelectorTerms"][0]["matchExpressions"]) {
                let values = match rule["operator"].as_str() {
                    Some("In") => items(&rule["values"]).map(text).collect(),
                    Some("Exists") => vec!["true".into()],
                    _ => continue,
                };
                workers.insert(text(&rule["key"]), values);
            }
        }
        (masters, workers)
    }

    /// How many nodes the masters need for themselves, where their labels contradict the workers'; one is spare.
    fn master_nodes(&self) -> usize {
        let (masters, workers) = self.wanted();
        let clash = masters
            .iter()
            .any(|(key, own)| !matches!(&**key, HOSTNAME | ZONE) && workers.get(key).is_some_and(|other| other != own));
        if clash { self.masters() + 1 } else { 0 }
    }

    fn masters(&self) -> usize {
        self.pairs.iter().map(|(_, runtime)| runtime.object.masters() as usize).max().unwrap_or(0)
    }

    /// The fewest nodes that hold all pods.
    pub fn fewest_nodes(&self) -> usize {
        let workers: usize = self.pairs.iter().map(|(_, runtime)| runtime.object.workers() as usize).sum();
        self.master_nodes() + workers.max(self.masters())
    }

    /// A spare node beyond the fewest, and one in each zone; two where a master's disk must stay in its zone.
    pub fn usual_nodes(&self, zones: usize) -> usize {
        let is_restored = self.pairs[0].0.object.spec.data_restore_location.is_some();
        let per_zone = if self.master_claim().is_some() || is_restored { 2 } else { 1 };

        (self.fewest_nodes() + 1).max(zones * per_zone)
    }

    /// `count` nodes, spread over the zones in turn.
    pub(super) fn nodes(&self, count: usize, zones: usize) -> Vec<Node> {
        let (masters, workers) = self.wanted();
        let named = |key: &str| {
            let mut all: Vec<String> =
                [&workers, &masters].into_iter().filter_map(|wanted| wanted.get(key)).flatten().cloned().collect();
            all.sort();
            all.dedup();
            all
        };
        let (names, mut zone_names) = (named(HOSTNAME), named(ZONE));
        zone_names.extend((zone_names.len()..zones).map(|zone| format!("zone-{}", zone + 1)));
        let (count, own) = (count.max(names.len()), self.master_nodes());
        let node = |number: usize| {
            // The later one wins a clash.
            let order = if number + own >= count { [&workers, &masters] } else { [&masters, &workers] };
            let labels = order.into_iter().flatten().filter(|(key, _)| !matches!(key.as_str(), HOSTNAME | ZONE));
            Node {
                name: names.get(number).cloned().unwrap_or_else(|| format!("node-{}", number + 1)),
                zone: zone_names[number % zone_names.len()].clone(),
                labels: labels.filter_map(|(key, values)| Some((key.clone(), values.first()?.clone()))).collect(),
            }
        };
        (0..count).map(node).collect()
    }
}
