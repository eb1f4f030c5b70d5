//! Draws features that a scenario need not have, so that they meet each other and every fault: how the mounts are used, protocol versions,
//! disruption budgets and data operations.

use std::time::Duration;

use serde_json::{Value, json};
use stormglass_kube::fluid::flavor::Flavor;
use stormglass_planted::thresholds::Threshold;

use super::chance;
use crate::base::{Seed, Stream};
use crate::scenario::fault::Terminate;
use crate::scenario::mounts::is_writable;
use crate::scenario::program::Program;
use crate::scenario::upgrade::{OLD_PROTOCOLS, Upgrade};
use crate::scenario::usage::{Pace, Usage};
use crate::scenario::{CommandLine, Fault, Role, Run, Scenario, Span, Spec, Step, Storm, Target, Workload};

/// About how long Fluid takes to bring a cache up, and a cluster on hosts to form.
const BOOT_ON_KUBERNETES: Duration = Duration::from_secs(50);
const BOOT_ON_HOSTS: Duration = Duration::from_secs(10);

pub(super) fn draw_usage(spec: &mut Spec, storm: &Storm, seed: Seed) {
    if spec.usage.is_some() || !spec.workload.has_clients() {
        return;
    }
    let mut rng = chance(seed, "usage", 0);

    let is_written = |pointer: &str| storm.vary.written.iter().any(|own| own.starts_with(pointer));
    let measures_outages = spec.workload.all().any(|program| matches!(program, Program::Reads | Program::Writes));
    let keeps_its_pace = is_written("/workload/think_time") || measures_outages && is_written("/workload/programs");

    // Some states take more operations than the bursts have. Quick clients at a steady pace would cost as much as ten storms.
    let is_light = spec.workload.think_time == Workload::default().think_time;
    let pace = if rng.ratio(1, 6) && is_light || keeps_its_pace { Pace::Steady } else { Pace::AroundFaults };
    spec.usage = Some(Usage { pace, shared_mounts: rng.ratio(3, 4), ..Usage::default() });
}

/// Lets another program change the store if the seed's plan allows that: as the file says, or if it `is_drawn`, in half of
/// the seeds. `sized` has the drawn stores and upgrade.
pub(super) fn draw_shared_store(spec: &mut Spec, sized: &Scenario, is_drawn: bool, seed: Seed) {
    let Some(usage) = &mut spec.usage else { return };
    if is_drawn {
        usage.shared_store = chance(seed, "shared store", 0).ratio(1, 2);
    }

    // S17 counts the uploads that can hold up a client's upload, and does not see those of the shared directory.
    let has_one_upload = spec.parameters.low_thresholds.iter().any(|low| low.0 == Threshold::PersistBatch);
    if has_one_upload || sized.why_no_shared_store().is_some() {
        usage.shared_store = false;
    }
}

/// `sized` has the drawn stores.
pub(super) fn draw_upgrade(sized: &Scenario, storm: &Storm, seed: Seed) -> Option<Upgrade> {
    let mut rng = chance(seed, "upgrade", 0);
    let writes_to_a_store = sized.dataset.spec.mounts.iter().any(is_writable);

    // Below version 4, an upload after a restore may replace a newer object. Masters on a shared journal always speak version 1.
    let may_restore = storm.vary.restores || !super::losses::is_lossless(storm, seed) && sized.runtime.has_claim();
    if !rng.ratio(1, 4) || may_restore && writes_to_a_store || sized.spec.tachyon.is_some() {
        return None;
    }

    // Version 1 does not finish a delete or rename in the store, and does not follow an open file that another mount renames.
    let needs_version_2 = writes_to_a_store || sized.spec.workload.programs.contains(&Program::Edits);
    let oldest = OLD_PROTOCOLS.start() + u16::from(needs_version_2);
    let from_protocol = rng.range(oldest.into()..=(*OLD_PROTOCOLS.end()).into()) as u16;

    let boot = if sized.spec.kubernetes.is_some() { BOOT_ON_KUBERNETES } else { BOOT_ON_HOSTS };
    let at = boot + rng.duration(Duration::ZERO, storm.lasting.0 / 8);
    Some(Upgrade { from_protocol, at: Span::secs(at.as_secs()) })
}

/// Restarts the masters and workers one by one, in any order. Clients follow when a fault ends them.
pub(super) fn rolling_restart(scenario: &Scenario, end: Duration, rng: &mut Stream) -> Vec<(Duration, Step)> {
    let mut servers = scenario.hosts();
    servers.retain(|host| matches!(host.role, Role::Master | Role::Worker));
    rng.shuffle(&mut servers);

    let gap = end / 2 / servers.len().max(1) as u32;
    let mut steps = Vec::new();
    for (server, turn) in servers.into_iter().zip(0..) {
        let target = Target::Host(server.name).into();
        let stop = Terminate { target, grace: Span::secs(5), restart_after: Some(Span::secs(1)) };
        steps.push((end / 4 + gap * turn, Step::Fault(Fault::Terminate(stop))));
    }
    steps
}

/// Adds the files of the objects to the plan, and the commands for them to its steps and to the storm's sessions.
pub(super) fn draw_objects(spec: &mut Spec, storm: &mut Storm, scenario: &Scenario, seed: Seed) {
    if spec.kubernetes.is_none() {
        return;
    }
    let mut rng = chance(seed, "objects", 0);
    let dataset = &scenario.dataset.metadata;
    let flavor = scenario.runtime.flavor();
    let has_own = |kind: &str| scenario.objects().iter().any(|object| object["kind"] == kind);
    let object = |api: &str, kind: &str, name: &str, fields: Value| {
        let metadata = json!({"name": name, "namespace": dataset.namespace});
        json!({"apiVersion": api, "kind": kind, "metadata": metadata, "spec": fields})
    };

    for part in ["master", "worker"] {
        // A pod with two budgets cannot be evicted at all.
        if rng.ratio(1, 4) && !has_own("PodDisruptionBudget") {
            let mut fields = match rng.below(3) {
                0 => json!({"minAvailable": 1}),
                1 => json!({"minAvailable": "51%"}),
                _ => json!({"maxUnavailable": 1}),
            };
            fields["selector"] = json!({"matchLabels": {"release": dataset.name, "role": flavor.role(part)}});

            let file = add_file(spec, &object("policy/v1", "PodDisruptionBudget", &format!("storm-{part}s"), fields));
            spec.steps.extend(kubectl(&format!("create -f {file}")).map(|line| Step::Run(Run::new(line))));
        }
    }

    let mut operations = Vec::new();
    if rng.ratio(1, 3) {
        let fields =
            json!({"dataset": {"name": dataset.name, "namespace": dataset.namespace}, "loadMetadata": rng.ratio(1, 2)});
        operations.push(("DataLoad", "storm-load", fields));
    }
    if rng.ratio(1, 3) && flavor != Flavor::Jindo {
        operations.push((
            "DataBackup",
            "storm-backup",
            json!({"dataset": dataset.name, "backupPath": "local:///var/storm/"}),
        ));
    }
    for (kind, name, fields) in operations {
        let file = add_file(spec, &object("data.fluid.io/v1alpha1", kind, name, fields));
        // The second command gives the operation time to end.
        let session = [
            format!("create -f {file}"),
            format!("get {}", kind.to_lowercase()),
            format!("delete -f {file} --wait=false"),
        ];
        storm.sessions.push(session.iter().filter_map(|words| kubectl(words)).collect());
    }
}

/// Returns the file's name.
fn add_file(spec: &mut Spec, object: &Value) -> String {
    let file = format!("{}.yaml", object["metadata"]["name"].as_str().unwrap_or_default());

    spec.inline_files.insert(file.clone(), serde_saphyr::to_string(object).unwrap_or_default());
    if let Some(kubernetes) = &mut spec.kubernetes {
        kubernetes.files.push(file.clone());
    }
    file
}

fn kubectl(words: &str) -> Option<CommandLine> {
    format!("kubectl {words}").parse().ok()
}
