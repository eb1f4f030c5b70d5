//! L3: after the heal applied indexes, registrations, pods, mounts and the phases of datasets come to what they should be,
//! and stay so. L6: what a story made is gone after its end, and nothing is heaped up meanwhile.
//!
//! Bounds count from the heal, or from the end of a time beyond the fault budget. What the run did not live to see is noted.

use super::FinalTree;
use super::cluster::Aim;
use super::coverage::Reason;
use super::evidence::Run;
use super::fault_ledger::FaultLedger;
use super::judge::Finding;
use super::liveness::recovery_start;
use super::model::within;
use super::record::RunRecord;
use super::tally::{Tally, alone};
use super::violation::Violation;
use crate::base::SimTime;

/// L3: every aim is reached in time and kept.
pub fn check(record: &RunRecord) -> Finding {
    alone(record, tally)
}

/// What tells the hazard `mount-point-occupied`.
pub(crate) struct Occupation<'a> {
    pub ledger: &'a FaultLedger,
    /// When the last cluster incarnation began, unless it is the first.
    pub begun: Option<SimTime>,
    pub refused: &'a [(String, SimTime)],
    /// None before the final scan.
    pub tree: Option<&'a FinalTree>,
}

impl Occupation<'_> {
    /// Whether the aim is missed because clients wrote below a mount point after a fault destroyed the mount table, and Fluid's
    /// mount was refused for that.
    pub fn explains<'a>(&self, aims: impl IntoIterator<Item = &'a Aim>, aim: &Aim) -> bool {
        let lacking = aims.into_iter().find_map(|aim| aim.seen.strip_prefix("without "));
        let (Some(lacking), Some(begun)) = (lacking, self.begun) else { return false };
        // Fluid stops at the first mount that fails.
        let first = lacking.split(", ").next().unwrap_or_default();
        (aim.seen.starts_with("without ") || aim.seen == "Updating")
            && self.tree.is_none_or(|tree| tree.entries.iter().any(|(path, _)| path != first && within(path, first)))
            && self.refused.iter().any(|(path, at)| path == first && *at >= begun)
            && self.ledger.journal_damage(SimTime::ZERO, begun).is_some()
    }
}

pub(super) fn tally(run: Run<'_>) -> Tally {
    let (record, mut finding) = (run.record, Tally::default());
    let Some(cluster) = &record.cluster else { return finding };
    let well = match recovery_start(record) {
        Ok(well) => well,
        Err(reason) => {
            finding.skip_many(reason, cluster.aims.len());
            return finding;
        }
    };
    let occupation = Occupation {
        ledger: run.ledger(),
        begun: run.lives.last().copied(),
        refused: &run.evidence.occupied,
        tree: record.final_tree.as_ref(),
    };
    for aim in &cluster.aims {
        let waited = aim.since.unwrap_or(record.ended).since(well);
        let late = if run.evidence.objects_awaited { aim.since.is_none() } else { waited > aim.within };
        if aim.since.is_none() && occupation.tree.is_some() && occupation.explains(&cluster.aims, aim) {
            finding.skip(Reason::MountPointOccupied);
            continue;
        }
        if late && aim.since.is_some_and(|at| at.since(run.ledger().backoff_end()) <= aim.within) {
            finding.skip(Reason::ControllerBackoff);
            continue;
        }
        if aim.since.is_none() && !late {
            finding.skip(Reason::NotDue);
            finding.notes.push(format!(
                "{} is `{}` instead of `{}` at the end, {waited:?} after the heal; its deadline had not passed",
                aim.what, aim.seen, aim.wanted
            ));
            continue;
        }
        finding.check(late.then(|| Violation::NotConverged {
            what: aim.what.clone(),
            wanted: aim.wanted.clone(),
            seen: aim.seen.clone(),
            waited,
            bound: aim.within,
        }));
    }
    finding
}

/// L6: at the end there is no more than at the beginning, and never more than is needed.
pub fn resources(record: &RunRecord) -> Finding {
    let mut finding = Finding::default();
    for count in record.cluster.iter().flat_map(|cluster| &cluster.resources) {
        finding.check((count.end > count.baseline).then(|| Violation::ResourceLeaked {
            what: count.what.clone(),
            baseline: count.baseline,
            end: count.end,
        }));
        let Some(most) = count.most else { continue };
        finding.check((count.peak > most).then(|| Violation::ResourceUnbounded {
            what: count.what.clone(),
            peak: count.peak,
            most,
        }));
    }
    finding
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::oracle::cluster::{Aim, ClusterRecord, ResourceCount};
    use crate::oracle::record::Core;
    use crate::oracle::testing::{at, outage};

    fn aim(since: Option<u64>) -> Aim {
        Aim {
            what: "pod default/hbase-master-0".into(),
            wanted: "Ready".into(),
            seen: if since.is_some() { "Ready" } else { "Pending" }.into(),
            since: since.map(at),
            within: Duration::from_secs(60),
        }
    }

    fn record(aims: Vec<Aim>, ended: u64, core: Core) -> RunRecord {
        let cluster = Some(ClusterRecord { aims, ..ClusterRecord::default() });
        RunRecord { cluster, core, healed: Some(at(10_000)), ended: at(ended), ..RunRecord::default() }
    }

    #[test]
    fn everything_comes_together_in_time() {
        for (since, ended, want) in [
            (Some(5_000), 200_000, &[][..]),
            (Some(70_000), 200_000, &[]),
            (Some(71_000), 200_000, &["NotConverged"]),
            (None, 200_000, &["NotConverged"]),
            (None, 69_000, &[]),
        ] {
            let finding = check(&record(vec![aim(since)], ended, Core::Kept));
            assert_eq!(finding.violations.iter().map(Violation::name).collect::<Vec<_>>(), want, "{since:?} {ended}");
            assert_eq!(finding.notes.len(), usize::from(since.is_none() && want.is_empty()));
        }
    }

    #[test]
    fn time_counts_from_when_all_was_well() {
        for (core, violations) in [
            (Core::Beyond(vec![outage(1, Some(100_000))]), 0),
            (Core::Beyond(vec![outage(1, None)]), 0),
            (Core::Beyond(vec![outage(1, Some(10_000))]), 1),
        ] {
            assert_eq!(check(&record(vec![aim(Some(150_000))], 200_000, core)).violations.len(), violations);
        }
    }

    #[test]
    fn what_was_made_goes_again() {
        for (baseline, end, peak, most, want) in [
            (3, 3, 9, None, &[][..]),
            (3, 2, 9, Some(9), &[]),
            (3, 4, 9, None, &["ResourceLeaked"]),
            (0, 0, 51, Some(50), &["ResourceUnbounded"]),
        ] {
            let count = ResourceCount { what: "mounts on node n1".into(), baseline, end, peak, most };
            let cluster = Some(ClusterRecord { resources: vec![count], ..ClusterRecord::default() });
            let found = resources(&RunRecord { cluster, ..RunRecord::default() }).violations;
            assert_eq!(found.iter().map(Violation::name).collect::<Vec<_>>(), want);
        }
    }
}
