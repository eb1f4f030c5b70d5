//! Runs a scenario in a child process.
//!
//! The protocol is `stormglass run SCENARIO --seed N --engine E --format json --quiet`: one outcome as one line of JSON on
//! standard output. With `--variation`, a second line has the feedback or the survey. A child that ends without an
//! outcome has crashed.

use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use crate::base::{ByteSize, Seed, lock};
use crate::erased;
use crate::harness::search::child::{self, Ended, Killed, MEMORY_LIMIT, Surroundings};
use crate::harness::search::files;
use crate::harness::search::probe::Feedback;
use crate::oracle::{Verdict, Violation};
use crate::outcome::Outcome;
use crate::scenario::Scenario;
use crate::world::engine::EngineKind;

/// Exit code, whatever the verdict, when output that was asked for could not be written.
pub const UNWRITTEN: u8 = 19;
/// Lines of a dead child's standard error that are kept.
const LAST_WORDS: usize = 12;

static NOT_WRITTEN: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// What children said of output that they could not write.
pub fn take_unwritten() -> Vec<String> {
    std::mem::take(&mut *lock(&NOT_WRITTEN))
}

/// What a child runs.
#[derive(Clone, Copy)]
pub struct Trial<'a> {
    /// The scenario.
    pub scenario: &'a Scenario,
    /// What its world runs on.
    pub engine: EngineKind,
    /// The seed.
    pub seed: Seed,
}

/// Runs one seed of a scenario in a child process, with `more` arguments. With `--variation` among them, it gives feedback too.
pub fn run(
    trial: &Trial<'_>,
    more: Vec<String>,
    trace: Option<&Path>,
    around: &Surroundings,
    limit: Duration,
) -> (Outcome, Option<Feedback>) {
    run_with_second_line(trial, more, trace, around, limit)
}

/// As [`run`], for any second line of the child's output.
pub(super) fn run_with_second_line<T: serde::de::DeserializeOwned>(
    trial: &Trial<'_>,
    more: Vec<String>,
    trace: Option<&Path>,
    around: &Surroundings,
    limit: Duration,
) -> (Outcome, Option<T>) {
    let Trial { scenario, engine, seed } = *trial;
    // What comes with the program is found from anywhere.
    let elsewhere = around.dir.is_some() && files::exists(&scenario.path);
    let path = if elsewhere { files::absolute(&scenario.path) } else { scenario.path.clone() };
    let mut args: Vec<String> =
        ["run", &path, "--seed", &seed.to_string(), "--engine", engine.name(), "--format", "json", "--quiet"]
            .map(ToString::to_string)
            .into();
    args.extend(more);
    args.extend(scenario.upstream.iter().map(|directory| format!("--upstream={directory}")));
    if let Some(trace) = trace {
        args.extend(["--trace".into(), trace.to_string_lossy().into_owned()]);
    }
    match child::run(&args, around, limit) {
        Ok(mut ended) => {
            let second =
                ended.out.split_off(ended.out.iter().position(|byte| *byte == b'\n').unwrap_or(ended.out.len()));
            (outcome(trial, &ended, limit), read_json(&second).ok())
        }
        Err(error) => (died(trial, Verdict::Crash, format!("the run could not be started: {error}")), None),
    }
}

/// As [`run`], for runs that nobody watches: memory has a limit too.
pub(crate) fn run_unwatched(trial: &Trial<'_>, more: Vec<String>, limit: Duration) -> Outcome {
    run(trial, more, None, &Surroundings { memory: Some(MEMORY_LIMIT), ..Surroundings::default() }, limit).0
}

/// What a child left behind.
fn outcome(trial: &Trial<'_>, ended: &Ended, limit: Duration) -> Outcome {
    let status = match ended.status {
        Ok(status) => status,
        Err(why) => {
            let took = match why {
                Killed::Time => format!("longer than {} s of wall-clock time", limit.as_secs_f64()),
                Killed::Memory => format!("more than {} of memory", ByteSize(MEMORY_LIMIT)),
            };
            return died(trial, Verdict::OverBudget, format!("the run took {took} and was killed"));
        }
    };
    if status.code() == Some(i32::from(UNWRITTEN)) {
        lock(&NOT_WRITTEN).push(ended.err.clone());
    }
    match read_json::<Outcome>(&ended.out) {
        Ok(outcome) => Outcome { upstream: trial.scenario.upstream.clone(), ..outcome },
        Err(_) => {
            let lines: Vec<&str> = ended.err.lines().collect();
            let last = lines[lines.len().saturating_sub(LAST_WORDS)..].join("\n    ");
            died(trial, Verdict::Crash, format!("the run's process ended with {status}\n    {last}"))
        }
    }
}

/// The outcome of a run that could not tell its own.
pub fn died(trial: &Trial<'_>, verdict: Verdict, message: String) -> Outcome {
    let violation = match verdict {
        Verdict::OverBudget => Violation::BudgetExhausted { what: message },
        _ => Violation::Crashed { message },
    };
    let Trial { scenario, engine, seed } = *trial;
    Outcome { engine, verdict, violations: vec![violation], ..Outcome::new(scenario, seed) }
}

/// What a child has printed.
fn read_json<T: serde::de::DeserializeOwned>(printed: &[u8]) -> serde_json::Result<T> {
    erased::from_json(&String::from_utf8_lossy(printed))
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::ExitStatus;

    use super::*;
    use crate::scenario::load;

    fn ended(out: &str, status: Result<i32, Killed>) -> Outcome {
        let scenario =
            load("../../scenarios/goosefs-leader-crash.yaml", &crate::search::source::read).expect("a scenario");
        let err = (0..20).map(|i| format!("line {i}\n")).collect();
        let ended = Ended { out: out.into(), err, status: status.map(ExitStatus::from_raw) };
        let trial = Trial { scenario: &scenario, engine: EngineKind::Glass, seed: Seed(7) };
        outcome(&trial, &ended, Duration::from_secs(5))
    }

    #[test]
    fn a_child_without_an_outcome_has_crashed_and_its_last_words_are_kept() {
        for out in ["", "{", "null", "{\"scenario\": \"x\"}"] {
            let outcome = ended(out, Ok(6));
            assert_eq!((outcome.verdict, outcome.seed), (Verdict::Crash, Seed(7)));
            let text = outcome.violations[0].to_string();
            assert!(text.contains("signal: 6") && text.contains("line 19") && !text.contains("line 7\n"), "{text}");
        }
    }

    #[test]
    fn a_child_that_took_too_much_is_over_budget() {
        for (why, what) in [(Killed::Time, "longer than 5 s"), (Killed::Memory, "6.00GiB of memory")] {
            let outcome = ended("", Err(why));
            assert_eq!(outcome.verdict, Verdict::OverBudget);
            assert!(outcome.violations[0].to_string().contains(what), "{:?}", outcome.violations);
        }
    }
}
