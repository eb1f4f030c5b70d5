//! Commands that scale and delete the objects that Fluid has made for the cache.
//!
//! Fluid repairs only the number of workers and a missing claim. Any other damage lasts until the heal, so it comes in the last
//! third of a storm and leaves the earlier faults a whole cache to hit.

use std::time::Duration;

use stormglass_kube::fluid::profile::WorkerSet;

use super::faults::Drawing;
use crate::base::Stream;
use crate::scenario::{Run, Step};

/// One storm in so many gets a change.
const ODDS: u64 = 3;

/// A command, and the one that takes it back.
struct Change {
    command: String,
    undo: Option<String>,
}

impl Change {
    /// The command does not wait for finalizers, which would hold up the storm.
    fn delete(kind: &str, name: &str) -> Self {
        Self { command: format!("delete {kind} {name} --wait=false"), undo: None }
    }

    fn scale(kind: &str, name: &str, to: u64, back: Option<u64>) -> Self {
        let command = |replicas: u64| format!("scale {kind} {name} --replicas={replicas}");
        Self { command: command(to), undo: back.map(command) }
    }
}

/// The steps with their times before `end`.
pub(super) fn draw(drawing: &Drawing<'_>, end: Duration, rng: &mut Stream) -> Vec<(Duration, Step)> {
    if !rng.ratio(1, ODDS) {
        return Vec::new();
    }
    let changes = changes(drawing, rng);
    let Some(change) = rng.pick(&changes) else { return Vec::new() };

    let mut timed = Vec::new();
    if let Some(undo) = &change.undo {
        let at = rng.duration(end / 3, end * 2 / 3);
        timed.push((at, &change.command));
        timed.push((rng.duration(at, end), undo));
    } else {
        timed.push((rng.duration(end * 2 / 3, end), &change.command));
    }

    let namespace = &drawing.scenario.runtime.metadata().namespace;
    let step = |(at, words): (Duration, &String)| {
        let line = format!("kubectl {words} -n {namespace}").parse().ok()?;
        Some((Duration::from_millis(at.as_millis() as u64), Step::Run(Run::new(line))))
    };
    timed.into_iter().filter_map(step).collect()
}

/// The changes that this storm may make.
fn changes(drawing: &Drawing<'_>, rng: &mut Stream) -> Vec<Change> {
    let scenario = drawing.scenario;
    let Some(kubernetes) = &scenario.spec.kubernetes else { return Vec::new() };
    let profile = kubernetes.fluid.profile();
    let flavor = scenario.runtime.flavor();
    let meta = scenario.runtime.metadata();
    let name = meta.name.as_str();

    let mut changes = vec![
        Change::delete("configmap", &flavor.values(name)),
        Change::delete("persistentvolume", &profile.volume(&meta.namespace, name)),
    ];
    // A pod that holds a deleted claim keeps every later pod of that claim from starting.
    if !scenario.files.values().any(|text| text.contains("claimName")) {
        changes.push(Change::delete("persistentvolumeclaim", name));
    }

    let masters = u64::from(scenario.runtime.masters());
    let may_lose_quorum = drawing.minority.is_none() && !drawing.spares_masters;
    if may_lose_quorum {
        changes.push(Change::delete("configmap", &flavor.config(name)));
        changes.push(Change::delete("service", &format!("{}-{}", flavor.master(name), rng.below(masters))));
    }
    if drawing.lossless {
        return changes;
    }

    // Few storms may destroy data, so those make only such changes.
    let workers = u64::from(scenario.runtime.workers());
    let mut changes = vec![
        Change::scale(&format!("{}runtime", flavor.word()), name, 0, Some(workers)),
        Change::delete("daemonset", &flavor.fuse(name)),
    ];
    match profile.workers {
        WorkerSet::DaemonSet => changes.push(Change::delete("daemonset", &flavor.worker(name))),
        WorkerSet::StatefulSet => {
            changes.push(Change::delete("statefulset", &flavor.worker(name)));
            changes.push(Change::scale("statefulset", &flavor.worker(name), rng.below(workers.max(1)), None));
        }
    }
    if may_lose_quorum {
        changes.push(Change::delete("statefulset", &flavor.master(name)));
        changes.push(Change::scale("statefulset", &flavor.master(name), rng.below(masters), Some(masters)));
    }
    changes
}
