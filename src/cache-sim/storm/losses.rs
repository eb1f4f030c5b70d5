//! Keeps the faults that destroy data to a minority of the storms.
//!
//! A destroyed copy excuses the loss of its file and the errors of its readers, and so hides a bug that loses the same file.

use stormglass_kube::fluid::api::MediumType;

use super::{Scene, chance};
use crate::base::Seed;
use crate::scenario::fault::TaintEffect;
use crate::scenario::{Fault, Role, Scenario, Step, Storm};

/// The kinds of which a storm that may destroy data gets more, in the order of its draws.
pub(super) const DESTRUCTIVE: [&str; 5] = ["bit_rot", "delete_pod", "drain", "taint", "power_loss"];

/// Whether the seed's storm destroys nothing. A storm that names its faults or asks for restores gets what it asks for.
pub(super) fn is_lossless(storm: &Storm, seed: Seed) -> bool {
    storm.faults.is_empty() && !storm.vary.restores && chance(seed, "lossless", 0).ratio(5, 8)
}

/// Whether a step can destroy the last copy of a block or of the journal. With `spares_quorum`, it hits only a minority of the masters.
pub(super) fn can_destroy(step: &Step, scenario: &Scenario, scene: &Scene, spares_quorum: bool) -> bool {
    let runtime = &scenario.runtime;
    if let Step::Run(run) = step {
        let line = run.command.text();
        let name = &runtime.metadata().name;
        let replaces = |pods: String| line.contains("rollout restart") && line.contains(&pods);

        let scales = line.contains("kubectl scale") && line.contains("runtime");
        return scales || replaces(runtime.flavor().master(name)) || replaces(runtime.flavor().worker(name));
    }

    let Some(fault) = step.fault() else { return false };
    let role = scene.role(fault.target());
    match fault {
        Fault::BitRot(_) | Fault::RestoreVolumes(_) | Fault::Drain(_) => true,
        Fault::Taint(taint) => taint.effect == TaintEffect::NoExecute,
        Fault::DeletePod(_) => role != Some(Role::Master) || !(spares_quorum || runtime.has_claim()),
        Fault::PowerLoss(_) => {
            let caches_in_memory = runtime.tieredstore().levels.iter().any(|level| level.mediumtype == MediumType::Mem);
            caches_in_memory && (scene.on_kubernetes() || role == Some(Role::Worker))
        }
        _ => false,
    }
}
