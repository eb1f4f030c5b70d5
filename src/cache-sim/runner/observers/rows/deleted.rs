//! What the rows must show after a set of the cache was deleted.
//!
//! Fluid's round ends at the first step that reads the missing set, so the fields of the later steps keep their values. Only some of
//! those steps mark the dataset as `Failed`:
//!
//! | deleted set | Alluxio | GooseFS | JindoFS | before v1.0 |
//! |---|---|---|---|---|
//! | workers | `Failed`, and the workers are `NotReady` | no change | no change | no change |
//! | masters | `Failed` | `Failed` | no change | no change |
//! | FUSE pods | `Failed` | `Failed` | no change | `Failed` in v0.7, no change in v0.6 |

use stormglass_kube::fluid::flavor::Flavor;
use stormglass_kube::fluid::profile::{FuseNodes, HealthRule, Profile};

use super::sets::Sets;
use crate::oracle::cluster::{RowSeen, SetTruth};

#[derive(Default)]
pub(super) struct Deleted {
    /// A deletion may have failed the dataset, and it was not seen `Bound` with all its sets since.
    may_have_failed: bool,
}

impl Deleted {
    /// Corrects the truth in the rows of a dataset and its runtime.
    pub fn correct(&mut self, rows: &mut [RowSeen], sets: Sets, flavor: Flavor, profile: &Profile) {
        let is_newer = profile.health == HealthRule::SetGone;
        let has_servers = sets.masters.is_some() && sets.workers.is_some();
        let is_whole = has_servers && !sets.lacks_fuses;

        let has_ready_pod = |set: Option<SetTruth>| set.is_some_and(|set| set.desired == 0 || set.ready > 0);
        let passes_checks = has_ready_pod(sets.masters) && has_ready_pod(sets.workers);

        let fails = match (sets.workers, sets.masters) {
            (None, _) => is_newer && flavor == Flavor::Alluxio,
            (_, None) => is_newer && flavor != Flavor::Jindo,
            _ if is_newer => sets.lacks_fuses && flavor != Flavor::Jindo,
            _ => sets.lacks_fuses && profile.fuse == FuseNodes::OnDemand,
        };
        // The FUSE pods are checked last.
        let must_fail = fails && (!has_servers || passes_checks);
        self.may_have_failed |= fails;

        for cell in rows.iter_mut().flat_map(|row| &mut row.cells) {
            match cell.name.as_str() {
                "phase" if is_whole => {
                    self.may_have_failed &= cell.shown != "Bound";
                    if self.may_have_failed && !passes_checks {
                        cell.truth.push("Failed".into());
                    }
                }
                _ if is_whole || cell.once => {}
                "phase" if must_fail => cell.truth = vec!["Failed".into()],
                "phase" => {
                    cell.truth = vec!["Bound".into(), "Updating".into()];
                    if self.may_have_failed || !is_newer {
                        cell.truth.push("Failed".into());
                    }
                }
                "workerPhase" if sets.workers.is_none() && fails => {}
                "masterPhase" | "masterNumberReady" | "workerPhase" | "workerNumberReady" if has_servers && fails => {}
                _ => cell.truth.clear(),
            }
        }
    }
}
