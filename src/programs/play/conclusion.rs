//! Turns a run that has ended into its outcome.

use std::panic::{AssertUnwindSafe, catch_unwind};

use stormglass_kernel::linux::Kernel;
use stormglass_lab::__private::driver::Canary;
use stormglass_lab::__private::{FailureKind, masked};
use stormglass_lab::base::SimTime;
use stormglass_lab::session::{Answer, MISTAKE, Panic};
use stormglass_programs_kube::Cluster;

use super::calm::Calm;
use super::{PANICKED, Play};
use crate::operator_log::OperatorLog;
use crate::replay::Replay;
use crate::worker::Order;
use crate::{Outcome, Verdict, evidence};

impl Play<'_> {
    /// Ends the run. `panic` is how it has failed.
    pub fn conclude(&mut self, order: &Order, panic: Option<&Panic>) -> Outcome {
        let seed = order.seed;
        let has_harness_panicked = PANICKED.get();

        if self.is_skipped {
            return Outcome {
                is_skipped: true,
                booted: true,
                ..Outcome::without_run(seed, Verdict::Pass, String::new())
            };
        }

        let outages = self.outages();
        let mut losses = Vec::new();
        let mut is_out_of_time = false;
        let mut has_history = false;
        if let Ok(kernel) = Kernel::of(&self.session.sim) {
            kernel.reports().show_unchecked();
            has_history = kernel.reports().has_history();
            losses = kernel.reports().losses();
            is_out_of_time = kernel.has_run_out_of_time();
        }

        // It fails if the trace cannot be written.
        let mut answer = match catch_unwind(AssertUnwindSafe(|| self.session.conclude(panic))) {
            Ok(answer) => answer,
            Err(why) => {
                let why = why.downcast_ref::<String>().map_or("the run has no result", String::as_str);
                return Outcome::without_run(seed, Verdict::BadInput, why.trim_start_matches(MISTAKE).into());
            }
        };
        answer.warnings.extend(answer.machine.differences(&self.scenario.machine));
        answer.warnings.extend(self.stage.role_warnings(&self.session.sim));
        answer.warnings.extend(self.warnings_of_operator());
        evidence::take_known_losses(&mut losses, self.scenario, &mut answer);
        let loss = evidence::loss(&losses, &self.session.sim.reporter().restores(), self.scenario);
        let loss_beside = loss.clone();
        answer.add_notes(outages.lines());
        if outages.moves() > 0 {
            answer.counts.insert("failovers".into(), outages.moves());
        }

        // Real time has decided where its trace ends, so no other run has the same.
        if is_out_of_time {
            answer.trace_hash.clear();
        }

        let tests = self.stage.tests.get();
        let excuse = tests.and_then(|tests| tests.excuse.take());
        let mut is_excused = false;

        let (verdict, mut message) = match (answer.failure_kind(), &answer.failure) {
            (_, Some((_, message))) if has_harness_panicked => (Verdict::Crash, message.clone()),
            (Some(FailureKind::Crash), Some((at, message))) => {
                (Verdict::Crash, self.explain_crash(&answer, message, *at))
            }
            (Some(kind), Some((_, message))) => (kind.into(), message.trim_start_matches(MISTAKE).into()),
            _ => {
                evidence::complete(&mut answer, self.scenario, has_history);
                match (self.why_vacuous(order, &mut answer, excuse.is_some()), loss, excuse) {
                    (Some(why), ..) => (Verdict::Vacuous, why),
                    (None, Some(loss), _) => (Verdict::DataLoss, loss),
                    (None, None, Some(excuse)) => {
                        is_excused = true;
                        (Verdict::Vacuous, excuse)
                    }
                    (None, None, None) => (Verdict::Pass, String::new()),
                }
            }
        };

        if verdict == Verdict::DataLoss {
            answer.loss = Some(message.clone());
        } else {
            answer.add_notes(Vec::from_iter(loss_beside));
        }
        // A known bug has no report.
        if answer.failure.is_none() && verdict != Verdict::DataLoss {
            answer.account.clear();
        }
        if verdict == Verdict::Crash {
            self.harm_at.set(Some(answer.ended));
        }
        if [Verdict::Crash, Verdict::LivenessViolation, Verdict::SafetyViolation].contains(&verdict) {
            message.extend(self.log_around_fault());
        }

        let failed_at = answer.failure.as_ref().map(|(at, _)| *at);
        let log = if verdict <= Verdict::DataLoss { Vec::new() } else { self.log.borrow().lines(failed_at) };
        let mut outcome =
            Outcome { log, booted: self.booted, answer, outages, ..Outcome::without_run(seed, verdict, message) };
        outcome.is_excused = is_excused;
        outcome.suspicion = self.suspicion.take();
        outcome.cured_by = self.cured_by.take();
        outcome.chosen_tests = tests.map(|tests| tests.chosen.borrow().clone()).unwrap_or_default();
        outcome.outage_of_tests = tests.and_then(|tests| tests.outage());
        let control = tests.filter(|tests| tests.is_control());
        outcome.observed = control.map(|tests| tests.observed(outcome.cured_by.as_deref()));
        outcome.lasting_troubles = self.lasting_troubles.take();
        outcome.is_of_dependency = self.is_failure_of_dependency(&outcome);
        outcome.is_accepted_loss =
            verdict == Verdict::DataLoss && evidence::unaccepted_losers(&losses, self.scenario).is_empty();
        outcome.loss_holders = losses.into_iter().flat_map(|loss| loss.holders).collect();
        outcome.excusing_restores = self.session.sim.reporter().restores().into_iter().map(|own| own.target).collect();
        outcome.replay = order.recorded.as_ref().map(|recorded| Replay::of(&outcome, recorded));

        let has_wiped = order.is_canary && self.booted && !self.is_wipe_due.get();
        let has_data_checks = has_history || !self.scenario.checks.is_empty();
        if has_wiped && has_data_checks {
            outcome.canary = self.judge_canary(&outcome);
        }
        outcome
    }

    /// A pass is no miss if the check that has noticed the loss may be a known bug, or if no server has data to keep.
    fn judge_canary(&self, outcome: &Outcome) -> Canary {
        let may_lose_all = self.stage.servers().iter().all(|host| self.scenario.may_lose_on(host));
        let known_bugs: u64 = outcome.answer.known().values().sum();
        let has_known_bug_followed = known_bugs > self.known_bugs_before_wipe.get();

        match Canary::of(outcome.verdict) {
            Canary::Missed if may_lose_all || has_known_bug_followed => Canary::Inconclusive,
            // A server that is not ready without its data has ended the run before any check.
            Canary::Noticed if outcome.verdict == Verdict::LivenessViolation && self.has_unready_server.get() => {
                Canary::Inconclusive
            }
            canary => canary,
        }
    }

    fn warnings_of_operator(&self) -> Vec<String> {
        let refusals = self.stage.cluster().map(Cluster::activity).unwrap_or_default().refusals;
        let mut warnings = Vec::from_iter(refusals.iter().map(ToString::to_string));

        if let Calm::Known(calm) = &self.calm {
            warnings.extend_from_slice(&calm.warnings);
        }
        warnings
    }

    /// What the pods that call the API have done since the start of the load.
    pub(super) fn operator_log(&self) -> OperatorLog {
        let operators = self.stage.cluster().map(Cluster::activity).unwrap_or_default().callers;
        self.log
            .borrow()
            .operator_log
            .as_ref()
            .map(|operator_log| operator_log.of_hosts(&operators))
            .unwrap_or_default()
    }

    fn log_around_fault(&self) -> Option<String> {
        let Calm::Known(calm) = &self.calm else { return self.operator_log().beside(None, None) };
        self.operator_log()
            .beside(Some(&calm.operator_log), self.harm_at.get().map(|time| time.elapsed().as_secs_f64()))
    }

    /// A dependency that fails before any fault is set up wrongly, and that must fail the hunt.
    fn is_failure_of_dependency(&self, outcome: &Outcome) -> bool {
        let services = outcome.answer.failed_services();
        let is_finding =
            [Verdict::Crash, Verdict::LivenessViolation, Verdict::SafetyViolation].contains(&outcome.verdict);
        let has_had_fault = self.booted && !self.session.sim.reporter().past_faults().is_empty();

        is_finding && has_had_fault && self.scenario.are_all_dependencies(services)
    }

    fn explain_crash(&self, answer: &Answer, message: &str, at: SimTime) -> String {
        let mut lines = vec![message.to_owned()];
        for workload in self.stage.workloads.borrow().iter() {
            lines.extend(workload.part_in_crash(message, at));
        }
        lines.extend(self.trace_of_crash(answer.failed_services(), at));
        lines.join("\n  ")
    }

    fn why_vacuous(&self, order: &Order, answer: &mut Answer, has_excuse: bool) -> Option<String> {
        if let Some(why) = self.stage.failed_commands.borrow().first() {
            return Some(masked(why).into());
        }

        let why_idle = order.must_act.judge(answer);
        why_idle.or_else(|| answer.covered().missing().into_iter().next().filter(|_| order.is_only_run && !has_excuse))
    }
}
