//! The passes before the faults. They refuse tests that can prove nothing, and give the baseline.

use std::time::Duration;

use stormglass_kernel::Exit;
use stormglass_kernel::runtime::matches;
use stormglass_lab::Sim;
use stormglass_lab::sim::mistake;

use super::baseline::{Baseline, WHOLE_COMMAND};
use super::calls::Request;
use super::command::Start;
use super::control::Interruptions;
use super::results::Results;
use super::schedule::passes_per_load;
use super::suite::Suite;
use super::{LINES_OF_OUTPUT, Tests};
use crate::runner::last_lines;
use crate::scenario::TEST_RUNNER;
use crate::stage::kernel;
use crate::workload::wire::brief;

/// The first pass may be slow, since it compiles the tests. It may also come before a server without a health check is up.
const FIRST_PASS_WITHIN: Duration = Duration::from_secs(1800);
const FIRST_TRIES: usize = 3;
const FIRST_PAUSE: Duration = Duration::from_secs(10);
const ONLY_DEPENDENCIES: &str = "the tests call only dependencies, and none of your services; if they run your code in \
                                 their own process, no fault can show a bug of the running service";

impl Tests {
    /// Returns the baseline, what each test uses, and the time limit of a later pass.
    pub(super) fn learn_baseline(&self, sim: &Sim) -> (Baseline, Suite, Duration) {
        let run = || self.command.run(sim, Start::Suspending, FIRST_PASS_WITHIN, None);
        let mut first = self.first_pass(sim);
        let mut second = run();

        // The first pass has added its tests to the report of an earlier day.
        if first.cases.len() > second.cases.len() && second.has_succeeded() {
            first = std::mem::replace(&mut second, run());
        }

        let mut baseline = Baseline::of(&first, &second);
        let time_limit = self.within.max(3 * (second.ended - second.began));

        let are_failures_named = second.exit.is_some() && second.has_failed_case() && baseline.size() > 0;
        if !second.has_succeeded() && !are_failures_named {
            self.refuse_second(sim, &first, &second);
        }
        if second.calls.iter().all(|call| call.request == Request::NeverSent) {
            mistake("the tests send nothing to any service, so no fault can reach them; name the tests of your API");
        }

        let fail_when_cut_off = || {
            let cut_off = self.command.run(sim, Start::Copy, time_limit, Some(Interruptions::of_every_request()));
            baseline.failures_in(&cut_off)
        };

        // A pass proves nothing if the tests also pass when they cannot reach any service. Nor does such a copy.
        let mut delays_of_copy = self.try_copy(sim, &baseline, [&first, &second], time_limit);
        let mut cut_off = if delays_of_copy.is_some() { fail_when_cut_off() } else { Vec::new() };
        if cut_off.is_empty() {
            delays_of_copy = None;
            self.command.drop_copies();
            cut_off = fail_when_cut_off();
        }
        if cut_off.is_empty() {
            if let Some(failed) = [&second, &first].into_iter().find(|results| !results.has_succeeded()) {
                self.refuse_failing(sim, failed);
            }
            mistake("the tests also pass when they cannot reach any service; let the command exit with an error then");
        }

        if let Some(delays) = delays_of_copy {
            baseline.delays_of_calls = delays;
        }
        self.require_chosen_tests(&baseline, &second);

        let suite = Suite::of(&baseline, [&first, &second], &cut_off, |test| self.is_always_right(test));
        self.warn_of_limits(sim, &baseline, &suite);
        (baseline, suite, time_limit)
    }

    /// The first pass that succeeds, or else one in whose report as many tests have passed as in the one before.
    fn first_pass(&self, sim: &Sim) -> Results {
        let run = || self.command.run(sim, Start::Fresh, FIRST_PASS_WITHIN, None);
        let mut latest = run();
        let cannot_start = matches!(latest.exit, Some(Exit::Code(126 | 127)));

        for _ in 1..FIRST_TRIES {
            if latest.has_succeeded() && !latest.has_failed_case() || cannot_start {
                break;
            }

            sim.run_for(FIRST_PAUSE);
            let before = std::mem::replace(&mut latest, run());
            if latest.count_passed() > 0 && latest.count_passed() == before.count_passed() {
                return latest;
            }
        }

        if !latest.has_succeeded() && latest.count_passed() == 0 {
            self.refuse_failing(sim, &latest);
        }
        latest
    }

    fn refuse_second(&self, sim: &Sim, first: &Results, second: &Results) -> ! {
        if !first.has_succeeded() {
            self.refuse_failing(sim, first);
        }
        mistake(&format!(
            "the tests pass once, and fail when they run again without any fault: {}; let them clean up, or let the \
             command run all tests and write JUnit XML, so that those which cannot repeat are left out{}",
            second.ending(),
            second.tail(2 * LINES_OF_OUTPUT)
        ))
    }

    /// Ends the run as bad input. The cause may be a service that has ended in its boot.
    fn refuse_failing(&self, sim: &Sim, results: &Results) -> ! {
        let advice = match results.exit {
            Some(Exit::Code(126 | 127)) => "give `tests` an `image` that has the program, or `copy` it",
            _ => {
                "check that your services run, the addresses that the tests call, and the files in `tests.copy`; \
                  tests cannot start containers, as Testcontainers does (docs/how-to/dependencies.md)"
            }
        };

        let output = results.excerpt(2 * LINES_OF_OUTPUT) + &last_lines(&kernel(sim), &self.own_hosts(sim));
        mistake(&format!("the tests fail without any fault: {}; {advice}{output}", results.ending()))
    }

    /// `always_right` would check nothing with a pattern that matches no test, or with answers that cannot be read.
    fn require_chosen_tests(&self, baseline: &Baseline, pass: &Results) {
        if !self.always_right.is_empty() && pass.calls.iter().all(|call| call.status().is_none()) {
            mistake(
                "tests: `always_right` needs HTTP/1 without TLS, since only a status tells an error from an answer",
            );
        }

        let mut tests = Vec::from_iter(baseline.required().map(String::as_str));
        if tests.is_empty() {
            tests.push(WHOLE_COMMAND);
        }

        if let Some(idle) = self.always_right.iter().find(|pattern| !tests.iter().any(|test| matches(pattern, test))) {
            let known = match tests[0] {
                WHOLE_COMMAND => "the command writes no JUnit XML, so only `*` matches".into(),
                first => format!("one of them is `{}`", brief(first)),
            };
            mistake(&format!("tests: `always_right` has `{idle}`, which matches no test that passes; {known}"));
        }
    }

    /// Warns of what the passes without faults have shown to limit a verdict.
    fn warn_of_limits(&self, sim: &Sim, baseline: &Baseline, suite: &Suite) {
        let left_out = Vec::from_iter(baseline.left_out().iter().map(|name| format!("`{}`", brief(name)))).join(", ");
        if !left_out.is_empty() {
            self.reporter
                .warn(format!("these tests do not pass twice without any fault, so they are left out: {left_out}"));
        }

        if passes_per_load(baseline.delays_of_calls.len()) == 1 && !suite.has_parts() {
            let advice = "with a few tests that use each dependency, a hunt makes more runs";
            self.reporter.warn(format!("the tests are large, so they run only twice during the faults; {advice}"));
        }

        let world = &sim.lab().world;
        let runner = sim.machine(TEST_RUNNER).0;
        let own_hosts = self.own_hosts(sim);
        let has_called = |host: &String| world.link_counters(runner, sim.machine(host).0).sent > 0;
        let has_only_dependencies =
            self.stage.scenario.is_application() && self.stage.scenario.own_services().is_empty();
        if has_only_dependencies || !own_hosts.is_empty() && !own_hosts.iter().any(has_called) {
            self.reporter.warn(ONLY_DEPENDENCIES.into());
        }
    }
}
