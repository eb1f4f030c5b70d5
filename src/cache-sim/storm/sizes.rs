//! How large the cluster is: masters, workers and their caches, written into the manifest of the runtime.

use serde_json::{Value, json};
use stormglass_kube::fluid::flavor::Flavor;

use super::chance;
use crate::base::Seed;
use crate::scenario::documents::objects_in;
use crate::scenario::{ManifestSource, RuntimeManifest, Scenario, Spec};

/// Caches that are too small for what is read and written, so that blocks are evicted and read again.
pub(super) const SMALL: [&str; 3] = ["1Mi", "4Mi", "16Mi"];
/// The same for the files of a small run.
pub(super) const TINY: [&str; 3] = ["96Ki", "192Ki", "1Mi"];

/// Draws the sizes within what the nodes can take. The runtime's manifest then stands in the scenario itself.
pub fn draw(spec: &mut Spec, scenario: &Scenario, quotas: [&str; 3], seed: Seed) {
    if spec.kubernetes.as_ref().is_some_and(|kubernetes| kubernetes.by_hand) {
        return;
    }
    let nodes = spec.nodes.len() as u64;
    let mut dice = chance(seed, "sizes", 0);
    // An even number is refused, and one master more than nodes has no place.
    let groups: Vec<u64> = [1, 3, 3, 3, 5].into_iter().filter(|masters| *masters <= nodes).collect();
    let spare = u64::from(super::tolerated::drawn(spec, seed));
    let groups: Vec<u64> = groups.into_iter().filter(|masters| *masters > spare).collect();
    // Followers take half of a storm's time, and show little if no fault is aimed at a master.
    let is_spared = scenario.upstream.is_none()
        && spec.storm.as_ref().is_some_and(|storm| super::lingering::spares_masters(storm, seed));
    let masters = dice.pick(&groups).copied().filter(|_| !is_spared).unwrap_or(1);
    // On Kubernetes a mount needs a worker on its node, and clients need mounts.
    let fewest = if spec.kubernetes.is_some() { nodes } else { nodes.div_ceil(2) };
    let workers = dice.range(fewest..=nodes);
    let mut dice = chance(seed, "cache", 0);
    let small = dice.ratio(1, 2).then(|| dice.pick(&quotas).copied()).flatten();
    if let Some(tachyon) = &mut spec.tachyon {
        // Whoever stands by is enough: the journal counts no votes.
        tachyon.masters = dice.range((1 + spare).min(nodes)..=nodes.min(3)) as u32;
        tachyon.workers = Some(workers as u32);
    }
    edit_manifest(spec, scenario, &RuntimeManifest::KINDS, |runtime| {
        // A JindoRuntime's masters are one or three, as it is written; its metadata lies on one disk.
        if scenario.runtime.flavor() != Flavor::Jindo {
            runtime["spec"]["master"]["replicas"] = json!(masters);
        }
        runtime["spec"]["replicas"] = json!(workers);
        let levels = runtime["spec"]["tieredstore"]["levels"].as_array_mut().into_iter().flatten();
        for (level, quota) in levels.filter(|level| level["quota"].is_string()).zip(small.into_iter().cycle()) {
            level["quota"] = json!(quota);
        }
    });
}

/// Changes the first object of these kinds in each manifest, which then stands in the scenario itself.
pub(super) fn edit_manifest(spec: &mut Spec, scenario: &Scenario, kinds: &[&str], edit: impl Fn(&mut Value)) {
    let edited = |text: &str| {
        let mut documents = objects_in(text);
        edit(documents.iter_mut().find(|object| kinds.iter().any(|kind| object["kind"] == *kind))?);

        let texts = documents.iter().map(|document| serde_saphyr::to_string(document).unwrap_or_default());
        Some(texts.collect::<Vec<_>>().join("---\n"))
    };

    // Commands apply these by name, so they stay files.
    let by_hand = spec.kubernetes.as_ref().filter(|kubernetes| kubernetes.by_hand);
    let mut files = by_hand.map(|kubernetes| kubernetes.files.clone()).unwrap_or_default();
    for source in &mut spec.manifests {
        match source {
            ManifestSource::File(name) if by_hand.is_some() || spec.inline_files.contains_key(name) => {
                files.push(name.clone())
            }
            _ => {
                if let Some(text) = edited(scenario.text_of(source)) {
                    *source = ManifestSource::Inline(text);
                }
            }
        }
    }

    files.sort();
    files.dedup();
    for name in files {
        let text = spec.inline_files.get(&name).or(scenario.files.get(&name));
        if let Some(text) = text.and_then(|text| edited(text)) {
            spec.inline_files.insert(name, text);
        }
    }
}
