//! The record of a run on real Alluxio. Nobody audits its disks, so the losses that faults explain are worked out here.

use std::collections::BTreeSet;

use super::{Upstream, config};
use crate::base::{SimTime, lock};
use crate::oracle::coverage::{Loss, LossKind};
use crate::oracle::deadlines::RESPONSE;
use crate::oracle::evidence::Evidence;
use crate::oracle::fault_ledger::{Cause, Effect};
use crate::oracle::history::{Call, Operation, Outcome as Came, SCANNER};
use crate::oracle::model::{split, within};
use crate::oracle::{Bounds, FinalTree, Goal, Reason, RunRecord, Verdict};
use crate::outcome::Outcome;
use crate::runner::record::{bounds, hash, judge};
use crate::runner::{End, Runner};
use crate::scenario::profile::STREAM_TIMEOUT;
use crate::scenario::{ExpectedVerdict, Role};
use crate::stack::wire::{BlockId, OpId, WriteType};

/// The oracles that read the journals, disks or objects of our own cache.
const NEED_INTERNALS: [&str; 12] = ["S5", "S6", "S9", "S10", "S11", "S12", "S13", "S14", "S15", "S16", "S17", "L6"];

/// Takes a home out of the record from the moment at which its journals were lost. Returns the acknowledged files that it lacks at the end.
fn abandon(home: &str, at: SimTime, history: &mut Vec<Operation>, tree: Option<&mut FinalTree>) -> usize {
    let mut kept = BTreeSet::new();
    for op in history.iter_mut().filter(|op| within(op.call.path(), home)) {
        let name = split(op.call.path()).1.to_owned();
        match op.call {
            _ if op.returned().is_some_and(|returned| returned >= at) => {
                let error = "the journals were lost meanwhile".into();
                op.outcome = Came::Unknown { returned: op.returned().unwrap_or(at), error, documented: true };
            }
            Call::Complete { .. } if op.acked_change() => _ = kept.insert(name.clone()),
            _ => {}
        }
        matches!(op.call, Call::Delete { .. }).then(|| kept.remove(&name));
    }
    let (op, call) = (
        OpId { client: SCANNER.into(), seq: history.len() as u64 },
        Call::Delete { path: home.into(), recursive: true },
    );
    let outcome = Came::Unknown { returned: at, error: "the journals were lost".into(), documented: true };
    history.push(Operation { client: SCANNER, op, call, invoked: at, attempts: 1, outcome });
    let Some(tree) = tree else { return 0 };
    tree.unreadable.retain(|file| !within(&file.path, home));
    let found = tree.entries.extract_if(.., |(path, _)| within(path, home));
    found.filter(|(_, seen)| seen.completed).for_each(|(_, seen)| _ = kept.remove(&seen.name));
    kept.len()
}

impl Runner<'_, Upstream<'_>> {
    pub(super) fn bounds(&self) -> Bounds {
        let own = bounds(self.scenario, self.cluster.of(Role::Master).len());
        // A JVM has to start, and a new primary to open its ports.
        Bounds { leader: own.leader + RESPONSE, operation: own.operation + STREAM_TIMEOUT, ..own }
    }

    /// The metadata that went with a majority of the journals.
    fn lost_metadata(&self, record: &mut RunRecord) -> Vec<Loss> {
        let (clients, mut losses) = (&self.system.clients, Vec::new());
        for (life, (fault, at)) in (0..).zip(&self.system.journals_lost) {
            let homes = Vec::from_iter(lock(&clients.homes).iter().filter(|(_, made)| *made == life).cloned());
            let lost: usize =
                homes.iter().map(|(home, _)| abandon(home, *at, &mut record.history, record.final_tree.as_mut())).sum();
            let what = format!("the journals, with {lost} files that no under-store has");
            losses.push(Loss { kind: LossKind::Metadata, what, fault: fault.clone(), at: *at });
        }
        losses
    }

    /// The ledger, with the only copies of blocks that workers had when they lost their power or their volumes.
    fn evidence(&self) -> Evidence {
        let mut evidence = Evidence::default();
        let written_through = matches!(config::write_type(self.scenario), WriteType::CacheThrough | WriteType::Through);
        for (file, container) in lock(&self.system.clients.inodes).containers.iter().filter(|_| !written_through) {
            if let Some((fault, at)) = self.system.exposed.get(container) {
                let blocks = Effect::BlocksDestroyed([BlockId::new(*file, 0)].into());
                evidence.ledger.add(&Cause::fault(fault.clone()), blocks, *at);
            }
        }
        evidence.skipped.extend(NEED_INTERNALS.map(|oracle| (oracle, Reason::NoReference)));
        evidence.skipped.extend(std::iter::repeat_n(("L4", Reason::Blocked), self.system.excused_exits));
        evidence
    }

    pub(super) fn judged(mut self, end: Option<End>) -> Outcome {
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
            goals: std::mem::take(&mut self.goals),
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
        let (losses, evidence) = (self.lost_metadata(&mut record), self.evidence());
        let mut outcome = Outcome {
            counters: recorder.counters(),
            final_state: record.final_tree.as_ref().map(hash),
            faults: record.faults.clone(),
            failovers: self.watch.failovers.clone(),
            ended,
            ..self.outcome
        };
        outcome.counters.extend(recorder.stalls.counters(ended));
        outcome.counters.insert("raft.terms".into(), self.watch.last_term().map_or(0, |(_, term)| term));
        outcome.tables.extend(recorder.stalls.by_fault(&record.faults, ended));
        judge(&record, &evidence, &mut outcome);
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
            outcome.coverage.losses.splice(0..0, losses);
            if outcome.verdict.good() {
                outcome.verdict = Verdict::DataLoss;
            }
        }
        outcome
    }
}
