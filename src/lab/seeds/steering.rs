//! What the packages of executables need of a simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::time::Duration;

use super::session::{Answer, Session};
use crate::base::Seed;
use crate::driver::Finished;
use crate::harness::search::probe::{Feedback, Probe};
use crate::harness::sites::{Small, Survey, Surveyor};
use crate::harness::variation::Branch;
use crate::sim::Reporter;
use crate::sim::course::StepResult;
use crate::sim::covered::Covered;
use crate::sim::failure::{Evidence, Failure, FailureKind, Finding};
use crate::sim::gaps::Gaps;
use crate::sim::step::Planned;
use crate::summary::RunRecord;

/// Who listens to a run, beside its trace.
#[derive(Clone, Copy)]
pub struct Listeners {
    /// Whether it has an HTML report.
    pub has_report: bool,
    /// Whether its answer has feedback for a corpus.
    pub gives_feedback: bool,
    /// Whether it is a calm run or a try, whose answer has a survey.
    pub surveys: bool,
}

#[doc(hidden)]
impl Session {
    /// As [`Session::new`].
    pub fn start(
        seed: Seed,
        trace: Option<Box<dyn Write>>,
        listeners: Listeners,
        show: impl Fn(String) + 'static,
    ) -> Self {
        let Listeners { has_report, gives_feedback, surveys } = listeners;
        Self::varied(seed, trace, has_report, gives_feedback.then(Vec::new), surveys, show)
    }

    /// Ends the listeners that a run does not want. A shared boot has them all, since they must hear the boot.
    pub fn keep_listeners(&self, gives_feedback: bool, surveys: bool) {
        let mut storms = self.sim.storms.borrow_mut();

        if let Some(probe) = storms.probe.take_if(|_| !gives_feedback) {
            probe.stop();
        }
        if let Some(enumerated) = storms.enumerated.take_if(|_| !surveys) {
            enumerated.surveyor.stop();
        }
    }

    /// Makes the next storm the enumerated one, at whose sites these kinds of step may come.
    pub fn survey_next_storm(&self, kinds: BTreeSet<String>) {
        if let Some(enumerated) = &mut self.sim.storms.borrow_mut().enumerated {
            enumerated.is_armed = true;
            enumerated.kinds = Some(kinds);
        }
    }

    /// Turns that storm into this small run, whose `steps` are moments with a delay that is not over yet.
    pub fn add_faults(&self, small: &Small, steps: Vec<Planned>) {
        self.sim.add_faults(small, steps);
    }

    /// Whether a moment's `check_after` is over. Once it is, no step of the plan comes any more.
    pub fn ends_load_early(&self) -> bool {
        self.sim.ends_load_early()
    }

    /// Changes the storms that the seed draws.
    pub fn vary(&self, variation: Vec<Branch>) {
        self.sim.storms.borrow_mut().variation = variation;
    }

    /// Puts these steps before those of the next storm that the seed draws. `drawn_for` shortens the drawn part.
    pub fn open_with(&self, steps: &[Planned], drawn_for: Option<Duration>) {
        let mut storms = self.sim.storms.borrow_mut();
        storms.opening = steps.into();
        storms.drawn_for = drawn_for;
    }

    /// From now on these steps replace the storms that the seed draws. Call it after [`Session::reseed`].
    pub fn follow(&self, steps: &[Planned]) {
        self.sim.storms.borrow_mut().replay = Some(steps.into());
    }

    /// Sets the rate of the drawn faults, and whether they hit only a minority of the servers.
    pub fn limit_storm(&self, faults_per_minute: Option<u32>, spares_majority: bool) {
        let mut storms = self.sim.storms.borrow_mut();
        storms.faults_per_minute = faults_per_minute;
        storms.spares_majority = spares_majority;
    }

    /// Makes this run one of the attempts to repeat a failure on ext4, which are counted from 1. Call it before [`Session::reseed`].
    pub fn attempt_on_ext4(&self, attempt: u64) {
        self.sim.lab().disks.attempt_on_ext4(attempt);
    }

    /// From now on, the failures with these signatures are counted, and the run goes on.
    pub fn tolerate(&self, signatures: BTreeSet<String>) {
        self.sim.known.borrow_mut().signatures = signatures;
    }

    /// Its listeners, for a caller that carries out the steps by itself.
    pub fn listeners(&self) -> (Option<Probe>, Option<Surveyor>) {
        let storms = self.sim.storms.borrow();
        (storms.probe.clone(), storms.enumerated.as_ref().map(|enumerated| enumerated.surveyor.clone()))
    }

    /// For the same caller: from now on this seed decides the faults and the crashes of the disks.
    pub fn reseed_disks(&self, seed: Seed) {
        self.sim.lab().disks.reseed(seed);
    }
}

#[doc(hidden)]
impl Answer {
    /// The calls that the kernel did not carry out as Linux does.
    pub fn gaps(&self) -> &Gaps {
        &self.gaps
    }

    /// Whether a power loss under `posix` met unsynced changes.
    pub fn has_used_posix(&self) -> bool {
        self.has_used_posix
    }

    /// Why the run has ended, if it has failed or shows nothing.
    pub fn failure_kind(&self) -> Option<FailureKind> {
        self.kind
    }

    /// How often each known bug came.
    pub fn known(&self) -> &BTreeMap<String, u64> {
        &self.known
    }

    /// The steps of its storms. Those that have struck name the hosts that they hit.
    pub fn planned(&self) -> &[Planned] {
        &self.steps
    }

    /// What became of each of those steps.
    pub fn results(&self) -> &[StepResult] {
        &self.results
    }

    /// What it has covered, and what it has not.
    pub fn covered(&self) -> &Covered {
        &self.covered
    }

    /// As [`Self::covered`].
    pub fn covered_mut(&mut self) -> &mut Covered {
        &mut self.covered
    }

    /// The hosts or services of its failure, as far as they are known.
    pub fn failed_services(&self) -> &[String] {
        &self.lead.services
    }

    /// What a summary needs of the run that has given this answer. The caller adds the verdict.
    pub fn record<Outcome>(&self, finished: &Finished<Outcome>, message: &str) -> RunRecord {
        // The header of a log says which faults the system has.
        let mut covered = self.covered.clone();
        covered.set_possible_faults(BTreeSet::new());

        let markers = self.declared.iter().chain(self.reached.keys());
        RunRecord {
            seed: Some(finished.input.seed),
            variation: finished.input.branches().to_vec(),
            small: finished.input.small.clone(),
            signature: finished.run.ending.signature().map(String::from),
            lead: finished.run.ending.signature().map(|_| self.lead.clone().saying(message)),
            storms: self.storms,
            named: self.named_kinds.clone(),
            counts: self.counts.clone(),
            markers: markers.map(|name| (name.clone(), self.reached.contains_key(name))).collect(),
            warnings: self.warnings.clone(),
            known: self.known.clone(),
            unrepeatable: finished.unrepeatable.as_ref().map(|plan| plan.display().to_string()),
            new: finished.new.clone(),
            gaps: self.gaps.clone(),
            covered,
            ..RunRecord::default()
        }
    }

    /// Counts one more occurrence of a known bug.
    pub fn count_known(&mut self, signature: &str) {
        *self.known.entry(signature.into()).or_default() += 1;
    }

    /// Adds lines to its HTML report.
    pub fn add_notes(&mut self, notes: Vec<String>) {
        self.notes.extend(notes);
    }

    /// Takes its feedback for a corpus.
    pub fn take_feedback(&mut self) -> Option<Feedback> {
        self.feedback.take()
    }

    /// Takes its survey for the enumeration.
    pub fn take_survey(&mut self) -> Option<Survey> {
        self.survey.take()
    }
}

#[doc(hidden)]
impl Reporter {
    /// Fails the test with a violation, even on a host that may crash.
    pub fn report_finding(&self, finding: Finding) {
        self.report_failure(Failure::new(FailureKind::Violation, Evidence::Finding(finding)));
    }
}
