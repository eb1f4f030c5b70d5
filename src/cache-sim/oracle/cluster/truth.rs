//! What a dataset's and a runtime's row should show, reckoned from what there is and not from what the controllers think.
//!
//! The rules are Fluid's own, written down a second time: which sets make a dataset `Failed` differs by version
//! ([`HealthRule`]), a phase follows from the pods that are ready, sizes have two decimals. Numbers that upstream leaves as
//! they were while a set is unhealthy are not judged then.

use serde::{Deserialize, Serialize};
use stormglass_kube::fluid::api::{CALCULATING, DatasetStatus, RuntimeStatus};
use stormglass_kube::fluid::flavor::Flavor;
use stormglass_kube::fluid::profile::{HealthRule, Profile};

use super::{Cell, RowSeen, Share};
use crate::base::{ByteSize, SimTime};
use crate::oracle::deadlines::STATUS_LAG;

/// Pods of one set, as their nodes have them.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetTruth {
    /// Asked for.
    pub desired: u32,
    /// That there are.
    pub there: u32,
    /// Whose containers run and are ready.
    pub ready: u32,
    /// With those that are ready to Kubernetes although their containers ended unnoticed, or their node is not ready yet.
    #[serde(default)]
    pub taken_for_ready: u32,
}

impl SetTruth {
    /// As Kubernetes may have it.
    const fn as_taken(self) -> Self {
        Self { ready: self.taken_for_ready, ..self }
    }
}

/// Workers that are gone, and that the masters have not missed yet: they do after five minutes of silence.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostWorkers {
    /// Bytes of blocks that they had.
    pub cached: u64,
    /// Bytes that they could keep.
    pub capacity: u64,
}

/// A cache at one instant.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheTruth {
    /// `None` if the set is gone.
    pub masters: Option<SetTruth>,
    /// `None` if the set is gone.
    pub workers: Option<SetTruth>,
    /// Fuse pods.
    pub fuses: SetTruth,
    /// Bytes of blocks on the disks of the workers that run.
    pub cached: u64,
    /// Bytes that these workers may keep.
    pub capacity: u64,
    /// What the masters may count on top.
    pub lost: LostWorkers,
    /// What of the capacity a leader did not count at some time since the last look: workers register anew with each.
    pub uncounted: u64,
    /// The fewest and the most bytes that a leader counted as cached since the last look. It knows what workers told it last, and they
    /// count the room that they keep for a block on its way.
    pub heard: Option<(u64, u64)>,
    /// Bytes of all files of the under-stores.
    pub under_stores: u64,
    /// How many files these are.
    pub files: u64,
}

fn cell(name: &str, shown: impl ToString, truth: impl IntoIterator<Item = String>) -> Cell {
    let mut truth: Vec<String> = truth.into_iter().collect();
    truth.dedup();
    Cell { name: name.into(), shown: shown.to_string(), truth, once: false }
}

impl CacheTruth {
    /// Whether the controllers would go on with the rest of a round: if not, numbers stay as they were.
    fn healthy(&self, rule: HealthRule) -> bool {
        [self.masters, self.workers].into_iter().all(|set| match (set, rule) {
            (None, _) => false,
            (Some(set), HealthRule::AnyNotReady) => set.there == set.ready,
            (Some(set), HealthRule::SetGone) => set.desired == 0 || set.ready > 0,
        })
    }

    fn phases(&self, rule: HealthRule) -> &'static [&'static str] {
        let gone = self.masters.is_none() || self.workers.is_none();
        let taken = Self {
            masters: self.masters.map(SetTruth::as_taken),
            workers: self.workers.map(SetTruth::as_taken),
            ..*self
        };
        if gone || rule == HealthRule::AnyNotReady && !taken.healthy(rule) {
            &["Failed"]
        } else if rule == HealthRule::AnyNotReady && !self.healthy(rule) {
            &["Failed", "Bound", "Updating"]
        } else {
            &["Bound", "Updating"]
        }
    }

    /// The row of a dataset that was bound once. Before that its phase is an aim, not a truth.
    pub fn dataset(&self, at: SimTime, name: &str, shown: &DatasetStatus, rule: HealthRule, flavor: Flavor) -> RowSeen {
        // Until the masters miss a worker they count it, and what it had.
        let size = |bytes: u64, lost: u64| {
            let mut sizes = vec![ByteSize(bytes).to_string(), ByteSize(bytes.saturating_add(lost)).to_string()];
            sizes.dedup();
            if self.healthy(rule) { sizes } else { Vec::new() }
        };
        let (mut cached, mut capacity) = (size(self.cached, self.lost.cached), size(self.capacity, self.lost.capacity));
        if let Some((low, high)) = self.heard.filter(|_| !cached.is_empty()) {
            cached.extend([low, high].map(|bytes| ByteSize(bytes).to_string()));
        }
        if self.uncounted > 0 && !capacity.is_empty() {
            capacity.push(ByteSize(self.capacity.saturating_sub(self.uncounted)).to_string());
            // Which worker is missing is not known here, nor what it has cached.
            cached.clear();
        }
        let state = |name: &str| shown.cache_states.get(name).cloned().unwrap_or_default();
        // Loading may take as long as it takes, and nothing is ever loaded again.
        let once = |name: &str, shown: &str, truth: String| {
            let truth = [truth, String::new(), CALCULATING.into()];
            Cell { once: true, ..cell(name, shown, truth) }
        };
        let cells = vec![
            cell("phase", shown.phase, self.phases(rule).iter().map(ToString::to_string)),
            once("ufsTotal", &shown.ufs_total, ByteSize(self.under_stores).to_string()),
            once("fileNum", &shown.file_num, self.files.to_string()),
            cell("cached", state("cached"), cached),
            cell("cacheCapacity", state("cacheCapacity"), capacity),
            cell("cachedPercentage", state("cachedPercentage"), None),
        ];
        let share = if flavor == Flavor::Jindo { Share::AtMostWhole } else { Share::Unbounded };
        let share = shown.cache_states.contains_key("cachedPercentage").then_some(share);
        RowSeen { share, ..row(at, format!("dataset {name}"), cells) }
    }

    /// The row of a runtime that was set up once. Where a version does not write that a runtime is unhealthy, its row stands
    /// still until all is well again.
    pub fn runtime(&self, at: SimTime, name: &str, shown: &RuntimeStatus, profile: &Profile) -> RowSeen {
        let gone = SetTruth { desired: 1, ..SetTruth::default() };
        let (masters, workers) = (self.masters.unwrap_or(gone), self.workers.unwrap_or(gone));
        let ready = |set: SetTruth| [set.ready, set.taken_for_ready.max(set.ready)].map(|pods| pods.to_string());
        let phases = |set: SetTruth| [phase(set), phase(set.as_taken())];
        let mut cells = vec![
            cell("masterPhase", shown.master_phase, phases(masters)),
            cell("masterNumberReady", shown.master_number_ready, ready(masters)),
            cell("workerPhase", shown.worker_phase, phases(workers)),
            cell("workerNumberReady", shown.worker_number_ready, ready(workers)),
            // Fluid's fuse phase is always that.
            cell("fusePhase", shown.fuse_phase, ["Ready".to_string()]),
            cell("fuseNumberReady", shown.fuse_number_ready, ready(self.fuses)),
        ];
        if !profile.unhealthy_written && !self.healthy(profile.health) {
            cells.iter_mut().for_each(|cell| cell.truth.clear());
        }
        row(at, format!("runtime {name}"), cells)
    }
}

fn row(at: SimTime, object: String, cells: Vec<Cell>) -> RowSeen {
    RowSeen { at, object, cells, within: STATUS_LAG, share: None, blind: None }
}

fn phase(set: SetTruth) -> String {
    match (set.desired, set.ready) {
        (desired, ready) if ready >= desired => "Ready",
        (_, 0) => "NotReady",
        _ => "PartialReady",
    }
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::testing::at;
    use stormglass_kube::fluid::api::{DatasetPhase, RuntimePhase};

    fn cache(masters: Option<u32>, workers: Option<u32>) -> CacheTruth {
        let set = |ready| SetTruth { desired: 3, there: 3, ready, taken_for_ready: ready };
        CacheTruth { masters: masters.map(set), workers: workers.map(set), cached: 1 << 30, ..CacheTruth::default() }
    }

    fn truth(row: &RowSeen, name: &str) -> Vec<String> {
        row.cells.iter().find(|cell| cell.name == name).expect("a cell").truth.clone()
    }

    #[test]
    fn versions_call_the_same_cache_bound_and_failed() {
        use HealthRule::{AnyNotReady, SetGone};
        for (rule, masters, workers, phase, numbers) in [
            (AnyNotReady, Some(3), Some(3), "Bound", true),
            (AnyNotReady, Some(2), Some(3), "Failed", false),
            (SetGone, Some(2), Some(3), "Bound", true),
            (SetGone, Some(0), Some(3), "Bound", false),
            (SetGone, None, Some(3), "Failed", false),
        ] {
            let shown = DatasetStatus { phase: DatasetPhase::Bound, ..DatasetStatus::default() };
            let row = cache(masters, workers).dataset(at(0), "default/hbase", &shown, rule, Flavor::Alluxio);
            assert_eq!(truth(&row, "phase")[0], phase, "{rule:?} {masters:?} {workers:?}");
            let cached: &[&str] = if numbers { &["1.00GiB"] } else { &[] };
            assert_eq!(truth(&row, "cached"), cached, "{rule:?} {masters:?} {workers:?}");
            assert_eq!(row.share, None, "no share is shown yet");
        }
    }

    #[test]
    fn a_lost_worker_may_count_for_a_while() {
        let lost = LostWorkers { cached: 1 << 30, capacity: 0 };
        let (cache, shown) = (CacheTruth { lost, ..cache(Some(3), Some(2)) }, DatasetStatus::default());
        let row = cache.dataset(at(0), "default/hbase", &shown, HealthRule::SetGone, Flavor::Alluxio);
        assert_eq!(truth(&row, "cached"), ["1.00GiB", "2.00GiB"]);
        assert_eq!(truth(&row, "cacheCapacity"), ["0.00B"]);
        let heard = Some((0, 3 << 30));
        let row =
            CacheTruth { heard, ..cache }.dataset(at(0), "default/hbase", &shown, HealthRule::SetGone, Flavor::Alluxio);
        assert_eq!(truth(&row, "cached"), ["1.00GiB", "2.00GiB", "0.00B", "3.00GiB"], "what the leader counts");
        let cache = CacheTruth { capacity: 3 << 30, uncounted: 1 << 30, ..cache };
        let row = cache.dataset(at(0), "default/hbase", &shown, HealthRule::SetGone, Flavor::Alluxio);
        assert_eq!(truth(&row, "cacheCapacity"), ["3.00GiB", "2.00GiB"], "it registers with a new leader");
        assert!(truth(&row, "cached").is_empty(), "who of them is missing is not known");
    }

    #[test]
    fn a_row_may_take_for_ready_what_ended_just_now() {
        let masters = Some(SetTruth { desired: 3, there: 3, ready: 2, taken_for_ready: 3 });
        let cache = CacheTruth { masters, ..cache(Some(3), Some(3)) };
        assert_eq!(cache.phases(HealthRule::AnyNotReady), ["Failed", "Bound", "Updating"]);
        let row = cache.runtime(at(0), "default/hbase", &RuntimeStatus::default(), &Profile::V1_0);
        assert_eq!(truth(&row, "masterNumberReady"), ["2", "3"]);
    }

    #[test]
    fn a_runtime_s_phases_follow_its_pods() {
        let row = cache(Some(0), Some(2)).runtime(at(0), "default/hbase", &RuntimeStatus::default(), &Profile::V1_0);
        let all = ["masterPhase", "workerPhase", "workerNumberReady"].map(|name| truth(&row, name).remove(0));
        assert_eq!(all, ["NotReady", "PartialReady", "2"]);
        let shown = RuntimeStatus { master_phase: RuntimePhase::Ready, ..RuntimeStatus::default() };
        let row = cache(None, Some(3)).runtime(at(0), "default/hbase", &shown, &Profile::V1_0);
        assert_eq!((row.cells[0].shown.as_str(), truth(&row, "masterPhase")), ("Ready", vec!["NotReady".to_string()]));
        let row = cache(None, Some(3)).runtime(at(0), "default/hbase", &shown, &Profile::V0_7);
        assert!(row.cells.iter().all(|cell| cell.truth.is_empty()), "it says nothing of that");
    }
}
