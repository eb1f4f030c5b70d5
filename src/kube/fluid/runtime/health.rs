//! How well a runtime is, from what its sets tell, and what that makes of its dataset.
//!
//! Versions of Fluid differ here most of all; [`HealthRule`] names them. Under the older rule a dataset fails with one of
//! three masters, though the quorum serves; under the newer one it stays `Bound` with no master at all, and only the
//! runtime says so.
//!
//! Fluid never creates a deleted set again. Its round ends at the first step that reads the set, and only some of those steps mark
//! the dataset as `Failed`: `SyncReplicas` does for Alluxio alone, and JindoFS reads all sets in `SyncRuntime`, which does not.

use crate::fluid::api::{DatasetPhase, RuntimePhase};
use crate::fluid::flavor::Flavor;
use crate::fluid::profile::{FuseNodes, HealthRule, Profile};

/// Pods of one set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pods {
    /// Asked for.
    pub desired: i32,
    /// That there are.
    pub current: i32,
    /// That are ready.
    pub ready: i32,
}

impl Pods {
    /// Where the set stands.
    pub const fn phase(self) -> RuntimePhase {
        RuntimePhase::of(self.desired, self.ready)
    }
}

/// The sets of a release.
#[derive(Debug, Clone, Copy)]
pub struct Sets {
    /// `None` if the set is gone.
    pub masters: Option<Pods>,
    /// `None` if the set is gone.
    pub workers: Option<Pods>,
    /// Whether the release should have a set of FUSE pods, and has none.
    pub lacks_fuses: bool,
}

/// What was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// The phase that the dataset gets; `None` if it keeps its phase.
    pub dataset: Option<DatasetPhase>,
    /// Why the rest of the round is left out, if it is: numbers stay as they are then.
    pub error: Option<String>,
    /// Whether the round gets as far as counting the masters and the workers.
    pub counts_pods: bool,
}

/// Judges the sets in upstream's order.
pub fn judge(flavor: Flavor, profile: &Profile, sets: Sets) -> Health {
    let rule = profile.health;
    let gone = |part: &str, fails: bool| Health {
        dataset: fails.then_some(DatasetPhase::Failed),
        error: Some(format!("the {part} set is gone")),
        counts_pods: false,
    };
    let unhealthy = |dataset, error: String| Health { dataset, error: Some(error), counts_pods: true };

    // The older versions copy the status of both sets before they check anything.
    let is_newer = rule == HealthRule::SetGone;
    let Some(workers) = sets.workers else { return gone("workers'", is_newer && flavor == Flavor::Alluxio) };
    let Some(masters) = sets.masters else { return gone("masters'", is_newer && flavor != Flavor::Jindo) };
    let reads_fuses_early = profile.fuse == FuseNodes::WithWorkers || is_newer && flavor == Flavor::Jindo;
    if sets.lacks_fuses && reads_fuses_early {
        return gone("FUSE pods'", false);
    }

    for (part, pods) in [("master", masters), ("worker", workers)] {
        match rule {
            HealthRule::AnyNotReady if pods.current != pods.ready => {
                let error = format!("the {part} is not ready: {} of {}", pods.ready, pods.current);
                return unhealthy(Some(DatasetPhase::Failed), error);
            }
            HealthRule::SetGone if pods.desired > 0 && pods.ready == 0 => {
                return unhealthy(None, format!("no {part} is ready"));
            }
            _ => {}
        }
    }

    if sets.lacks_fuses {
        return Health { counts_pods: true, ..gone("FUSE pods'", true) };
    }
    Health { dataset: Some(DatasetPhase::Bound), error: None, counts_pods: true }
}

#[cfg(test)]
mod tests {
    use super::DatasetPhase::{Bound, Failed};
    use super::HealthRule::{AnyNotReady, SetGone};
    use super::*;

    #[test]
    fn versions_judge_the_same_masters_differently() {
        let pods = |ready| Some(Pods { desired: 3, current: 3, ready });
        for (rule, masters, workers, phase, fails) in [
            (AnyNotReady, pods(3), pods(3), Some(Bound), false),
            (AnyNotReady, pods(2), pods(3), Some(Failed), true),
            (AnyNotReady, pods(3), pods(1), Some(Failed), true),
            (SetGone, pods(2), pods(1), Some(Bound), false),
            (SetGone, pods(0), pods(3), None, true),
            (SetGone, None, pods(3), Some(Failed), true),
            (AnyNotReady, pods(3), None, None, true),
        ] {
            let health = judge(
                Flavor::Alluxio,
                &Profile { health: rule, ..Profile::V1_0 },
                Sets { masters, workers, lacks_fuses: false },
            );
            assert_eq!((health.dataset, health.error.is_some()), (phase, fails), "{rule:?} {masters:?} {workers:?}");
        }
    }
}
