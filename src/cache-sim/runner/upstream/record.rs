//! The record of a run on real Alluxio, and its judgement.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_cache::wire::WriteType;

use super::diagnosis::Bug;
use super::losses::Written;
use super::{Upstream, config, stores};
use crate::base::lock;
use crate::oracle::deadlines::RESPONSE;
use crate::oracle::evidence::Evidence;
use crate::oracle::history::Operation;
use crate::oracle::restored::RestoredFiles;
use crate::oracle::{Bounds, Goal, Loss, Reason, RunRecord, Verdict, Violation};
use crate::outcome::signature::{self, Diagnosis};
use crate::outcome::{LEADER_CHANGES, Outcome};
use crate::runner::record::{bounds, hash, judge_reviewed};
use crate::runner::{End, Runner};
use crate::scenario::profile::{CLOSE_TIMEOUT, STREAM_TIMEOUT};
use crate::scenario::{ExpectedVerdict, Role};

/// The oracles that read the journals, disks or objects of our own cache.
const NEED_INTERNALS: [&str; 12] = ["S5", "S6", "S9", "S10", "S11", "S12", "S13", "S14", "S15", "S16", "S17", "L6"];

/// The violations of a run that one known bug explains.
#[derive(Default)]
struct Accepted {
    violations: u64,
    /// The paths of the acknowledged files that it lost.
    lost: BTreeSet<String>,
}

impl Accepted {
    fn add(&mut self, violation: Violation) {
        self.violations += 1;
        if let Violation::LostAckedWrite { path, .. }
        | Violation::LostAckedBytes { path, .. }
        | Violation::CompleteWithoutBytes { path, .. } = violation
        {
            self.lost.insert(path);
        }
    }
}

impl Runner<'_, Upstream<'_>> {
    pub(super) fn bounds(&self) -> Bounds {
        let own = bounds(self.scenario, self.cluster.of(Role::Master).len());
        // A profile has added it already.
        let stream = self.scenario.profile().map_or(STREAM_TIMEOUT, |_| Duration::ZERO);
        // A JVM has to start, and a new primary to open its ports.
        Bounds { leader: own.leader + RESPONSE, operation: own.operation + stream, ..own }
    }

    /// The ledger, with the only copies of blocks that workers had when they lost their power or their volumes.
    fn evidence(&self, history: &[Operation]) -> Evidence {
        let mut evidence = Evidence::default();
        let written_through = matches!(config::write_type(self.scenario), WriteType::CacheThrough | WriteType::Through);
        if !written_through {
            evidence.ledger = self.system.losses.ledger(&lock(&self.system.clients.inodes).containers, history);
        }
        evidence.worker_power_losses = (self.system.worker_power_losses.clone(), CLOSE_TIMEOUT);
        evidence.skipped.extend(NEED_INTERNALS.map(|oracle| (oracle, Reason::NoReference)));
        evidence.skipped.extend(std::iter::repeat_n(("L4", Reason::Blocked), self.system.exits.excused));
        evidence.skipped.extend(std::iter::repeat_n(("M2", Reason::StepMissed), self.system.missed_steps));
        evidence.exits.clone_from(&self.system.exits.judged);
        evidence
    }

    /// Runs the oracles. A violation that is among the scenario's known bugs is counted, and no other one is merged with it.
    fn judge(&mut self, record: &mut RunRecord, evidence: &Evidence, outcome: &mut Outcome) {
        let system = &mut self.system;
        system.causes.containers.clone_from(&lock(&system.clients.inodes).containers);
        let mut unreleased = Vec::new();
        if system.parts.mount {
            unreleased = system.closes.settle(record, &system.losses.restored_times(), &system.worker_power_losses);
        }

        for at in system.losses.restored_times() {
            if system.causes.unsynced_snapshots.contains(&at) {
                system.causes.note_unsynced(at);
            }
        }

        let unjudged = outcome.clone();
        let mut known = self.judge_once(record, evidence, &unreleased, outcome);

        // S1 stops at its first contradiction, so it must go on without the known ones.
        if self.system.causes.discount_forgotten(|bug| known.contains_key(bug.signature()), record) {
            *outcome = unjudged;
            known.extend(self.judge_once(record, evidence, &unreleased, outcome));
        }

        for (bug, accepted) in known {
            signature::note_known(outcome, &bug, accepted.violations, accepted.lost);
        }
    }

    /// Returns the violations of each known bug.
    fn judge_once(
        &self,
        record: &RunRecord,
        evidence: &Evidence,
        unreleased: &[(Option<Bug>, Violation)],
        outcome: &mut Outcome,
    ) -> BTreeMap<String, Accepted> {
        let mut known = BTreeMap::<String, Accepted>::new();
        let mut diagnoses = Vec::new();
        let mut review = |oracle: &str, violations: &mut Vec<Violation>| {
            let diagnosed = |found| (self.system.causes.diagnose(&found, &record.history), found);
            let mut all = Vec::from_iter(violations.drain(..).map(diagnosed));
            if oracle == "S2" {
                all.extend_from_slice(unreleased);
            }

            for (bug, found) in all {
                let name = bug.map_or_else(|| signature::of(&found), |bug| bug.signature().into());
                if self.scenario.spec.known.contains(&name) {
                    known.entry(name).or_default().add(found);
                } else {
                    diagnoses.extend(bug.map(|bug| Diagnosis { violation: found.clone(), bug: bug.signature() }));
                    violations.push(found);
                }
            }
        };

        judge_reviewed(record, evidence, outcome, &mut review);
        outcome.tables.extend(Diagnosis::table(&diagnoses, outcome));
        known
    }

    /// Tells the files that went with the journals apart: those that the under-store still has, and those that are gone.
    fn with_fates(&self, lost: Vec<(Loss, Vec<Written>)>) -> (Vec<Loss>, RestoredFiles) {
        let is_stored = |file: &Written| match config::written_mount(self.scenario) {
            Some(mount) if self.system.parts.buckets && stores::is_on_s3(mount) => {
                stores::has_object(&self.cluster, mount, &file.path, file.length)
            }
            // The harness cannot read the shared directory. A close that writes through has put the file there.
            _ => config::write_type(self.scenario).waits(),
        };

        let mut losses = Vec::new();
        let mut files = RestoredFiles::default();
        for (loss, written) in lost {
            let (forgotten, gone): (Vec<_>, Vec<_>) = written.into_iter().partition(is_stored);
            let what = format!("{}, with {} files that no under-store has", loss.what, gone.len());

            losses.push(Loss { what, ..loss });
            files.forgotten.extend(forgotten.into_iter().map(|file| file.path));
            files.gone.extend(gone.into_iter().map(|file| file.path));
        }

        if !files.forgotten.is_empty() {
            files.recover_with = self.scenario.recovery_commands(std::iter::empty());
        }
        (losses, files)
    }

    pub(super) fn judged(mut self, end: Option<End>) -> Outcome {
        self.note_unreported_blocks();

        let (ended, recorder) = (self.now(), self.system.clients.recorder.clone());
        let mut record = RunRecord {
            seed: self.seed.0,
            by_budget: self.scenario.spec.verdict == ExpectedVerdict::ByBudget,
            bounds: self.bounds(),
            history: recorder.operations(),
            under_store: recorder.under_store(),
            final_tree: self.final_tree.take(),
            masters: std::mem::take(&mut self.watch.masters),
            core: self.core.verdict(),
            faults: self.faults.effects_in(self.system.place.lab()),
            crashes: std::mem::take(&mut self.system.crashes),
            goals: self.take_goals(),
            due: std::mem::take(&mut self.due),
            healed: self.healed,
            ended,
            ..RunRecord::default()
        };
        match end {
            Some(End::OverBudget(what)) => record.over_budget = Some(what),
            Some(End::Stuck(name)) => record.goals.push(Goal { name, reached: 0 }),
            _ => {}
        }
        let (homes, evidence) = (lock(&self.system.clients.homes).clone(), self.evidence(&record.history));
        let losses = self.system.losses.metadata(&homes, &mut record.history, record.final_tree.as_mut());
        let mut outcome = Outcome {
            counters: recorder.counters(),
            final_state: record.final_tree.as_ref().map(hash),
            faults: record.faults.clone(),
            failovers: self.watch.failovers.clone(),
            ended,
            ..self.outcome.clone()
        };
        if self.system.left_out > 0 {
            outcome.notes.push(format!(
                "{} faults of the storm are left out: their targets were not there in time",
                self.system.left_out
            ));
        }
        outcome.counters.extend(recorder.stalls.counters(&record.faults, ended));
        outcome.counters.insert("raft.terms".into(), self.watch.last_term().map_or(0, |(_, term)| term));
        if self.cluster.of(Role::Master).len() > 1 {
            // An election takes about as long as the fault of a short storm, so it may end after the heal.
            outcome.counters.insert(LEADER_CHANGES.into(), self.watch.takeovers.len() as u64);
        }
        outcome.tables.extend(recorder.stalls.by_fault(&record.faults, ended));
        self.judge(&mut record, &evidence, &mut outcome);
        let hangs = |op: &&Operation| {
            op.returned().unwrap_or(ended).since(op.invoked) > record.bounds.operation
                && self.system.worker_power_losses.iter().any(|at| op.is_close_open_at(*at))
        };
        outcome.notes.extend(record.history.iter().filter(hangs).map(|op| {
            let (path, at) = (op.call.path(), op.invoked);
            format!("the close of {path} at {at:.3} s hung when a worker lost power; Alluxio gives it up after 30 min")
        }));
        // What they have counted is facts that nobody supplied.
        outcome
            .oracles
            .iter_mut()
            .filter(|oracle| NEED_INTERNALS.contains(&&*oracle.id))
            .for_each(|oracle| oracle.checks = 0);
        let files =
            record.final_tree.iter().flat_map(|tree| &tree.entries).filter(|(_, seen)| !seen.dir && seen.completed);
        files.for_each(|_| outcome.coverage.files.count(true));
        if !losses.is_empty() {
            outcome.coverage.within_tolerance = false;
            let (losses, files) = self.with_fates(losses);
            outcome.coverage.losses.splice(0..0, losses);
            outcome.coverage.restore = (!self.system.losses.restored_times().is_empty()).then_some(files);
            if outcome.verdict.is_good() {
                outcome.verdict = Verdict::DataLoss;
            }
        }
        outcome
    }
}
