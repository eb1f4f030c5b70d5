//! A user's test as a system under test: each run starts the test's binary again, unless it is a copy of a shared boot.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::call::Call;
use super::copies::Copies;
use super::env::{self, ANSWER, PLAN, REPORT, SEED, TRACE, VARIATION};
use super::plan::Plan;
use super::replay;
use super::session::Answer;
use crate::base::{ByteSize, Seed, SimTime};
use crate::driver::{
    Difference, Ending, FailureFiles, File, Fingerprint, Finished, Input, Run, Start, SystemUnderTest,
};
use crate::harness::search::child::{self, Ended, Killed, MEMORY_LIMIT, Surroundings};
use crate::harness::search::{failures, files};
use crate::sim::failure::FailureKind;
use crate::sim::step::Planned;
use crate::sim::tell::mistake;
use crate::summary::{RunRecord, Verdict};

/// Lines of the log that a failure is shown with.
const LINES: usize = 40;

pub(super) struct Test<'a> {
    pub name: &'a str,
    pub call: &'a Call,
    pub timeout: Duration,
    /// When the clocks of its seeds begin, in Unix seconds.
    pub date: u64,
    /// A part of the message or the signature of the failure that the test is meant to have.
    pub expected: Option<&'a str>,
    /// If it has a shared boot.
    pub copies: Option<Copies>,
}

/// What a run has told.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub answer: Answer,
    /// The end of its log.
    pub log: String,
}

impl SystemUnderTest for Test<'_> {
    type Outcome = Outcome;
    type Record = RunRecord;

    /// No run is elsewhere: a test may read files by relative paths, and its stack moves with its environment.
    fn run(&self, input: &Input, start: &Start) -> Run<Outcome> {
        let trace = start.trace.as_deref().map(Path::to_string_lossy).unwrap_or_default();
        let seed = input.seed.to_string();
        let variation = variation_of(input);
        let variables = [(SEED, &*seed), (VARIATION, &*variation), (TRACE, &*trace)];

        let copies = self.copies.as_ref().filter(|_| !start.is_fresh && trace.is_empty());
        let copy = copies.and_then(|copies| {
            replay::fix_addresses();
            copies.run(input, &replay::arguments(self.name), &self.surroundings(&variables), self.timeout)
        });

        match copy.map(|ended| self.read(&ended)).filter(|copy| copy.outcome.answer.needed_cut.is_none()) {
            None => self.start(&variables),
            Some(copy) if matches!(copy.ending, Ending::Passed) => copy,
            Some(copy) => unless_it_passes(self.start(&variables), &copy),
        }
    }

    fn nondeterministic(&self, _: Outcome, difference: Difference) -> Run<Outcome> {
        for trace in difference.traces.iter().flatten() {
            files::remove(trace);
        }

        void(format!(
            "is nondeterministic, so seeds do not reproduce runs:\n\n{}\n\nSomething takes time or randomness from \
             outside the simulation. Look for threads, files and sockets of std, for the real `tokio` in a dependency (its `select!`, \
             `StreamMap`), for the instructions `rdrand` and `rdseed`, and for memory addresses that are hashed or compared where address \
             randomization cannot be switched off, as under Docker's default seccomp profile",
            difference.detail
        ))
    }

    fn is_failure(&self, outcome: &Outcome) -> bool {
        let Some(expected) = self.expected.filter(|expected| !expected.is_empty()) else { return true };

        // A run that has died has only its log.
        let message = outcome.answer.failure.as_ref().map_or(&outcome.log, |(_, message)| message);
        message.contains(expected) || outcome.answer.signature.as_ref().is_some_and(|own| own.contains(expected))
    }

    fn record(&self, finished: &Finished<Outcome>) -> RunRecord {
        let answer = &finished.run.outcome.answer;

        // A test that fails after its simulation has no kind of failure.
        let kind = finished.run.ending.signature().map(|_| answer.kind.unwrap_or(FailureKind::Violation));
        let verdict = kind.map_or(Verdict::Pass, Verdict::from);
        let message = answer.failure.as_ref().map_or("", |(_, message)| message);
        RunRecord { verdict, injected: answer.acted.clone(), ..answer.record(finished, message) }
    }

    fn failure_files(&self, input: &Input, outcome: &Outcome, signature: &str) -> io::Result<Option<FailureFiles>> {
        let answer = &outcome.answer;
        let plan = Plan {
            test: self.name.into(),
            seed: input.seed.0,
            date: Some(self.date),
            machine: answer.machine.clone(),
            cuts: answer.cuts.clone(),
            steps: answer.steps.clone(),
        };

        Ok(Some(FailureFiles {
            scenario: self.name.into(),
            variant: self.name.into(),
            steps: plan.steps.len(),
            files: vec![(format!("{signature}.yaml"), plan.text())],
            // The timeline is that of the shrunk plan.
            has_timeline: false,
        }))
    }

    fn replay(&self, plan: &Path, timeline: &Path) -> Option<Run<Outcome>> {
        Some(self.start(&[(PLAN, &plan.to_string_lossy()), (REPORT, &timeline.to_string_lossy())]))
    }

    /// The report is written once the failure is explained.
    fn describe(&self, _: &Outcome, _: &str) -> Vec<File> {
        Vec::new()
    }

    fn run_plan(&self, plan: &Value) -> Option<Run<Outcome>> {
        let path = scratch_plan();
        self.save_plan(plan, None, &path).ok()?;

        let run = self.run_plan_file(&path);
        files::remove(&path);
        Some(run)
    }

    fn save_plan(&self, plan: &Value, outcome: Option<&Outcome>, path: &Path) -> io::Result<()> {
        let mut plan = Plan::deserialize(plan)?;
        if let Some(outcome) = outcome {
            plan.cuts.clone_from(&outcome.answer.cuts);
        }
        files::write(path, &plan.text())
    }

    fn step(&self, plan: &Value, index: usize, outcome: &Outcome) -> (String, Duration) {
        let text = Planned::deserialize(&plan["steps"][index]).map(|step| step.line());
        (text.unwrap_or_default(), outcome.answer.times.get(index).copied().unwrap_or_default())
    }
}

/// As JSON; empty for a seed's own run without a corpus.
pub(super) fn variation_of(input: &Input) -> String {
    let branches = input.variation.as_ref().map(|branches| serde_json::json!(branches).to_string());
    branches.or_else(|| input.variation_text()).unwrap_or_default()
}

/// The inverse of [`variation_of`].
pub(super) fn input_of(seed: u64, variation: &str) -> Input {
    let input = Input::new(0, Seed(seed));
    if variation.is_empty() {
        return input;
    }
    input.varied_by(variation).unwrap_or_else(|error| mistake(&format!("{}: {error}", VARIATION)))
}

/// A path that no other run of this process uses.
fn scratch_plan() -> PathBuf {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    files::scratch(&format!("{}.yaml", COUNT.fetch_add(1, Ordering::Relaxed)))
}

fn void(why: String) -> Run<Outcome> {
    Run { ending: Ending::Void(why), fingerprint: None, feedback: None, survey: None, outcome: Outcome::default() }
}

/// The fresh run of a seed whose copy has not passed. A pass now must not hide that.
fn unless_it_passes(fresh: Run<Outcome>, copy: &Run<Outcome>) -> Run<Outcome> {
    if !matches!(fresh.ending, Ending::Passed) {
        return fresh;
    }

    let end_of_copy = match (&copy.outcome.answer.failure, &copy.ending) {
        (_, Ending::Void(why)) => why.clone(),
        (failure, _) => format!("fails with {:?}", failure.as_ref().map_or("", |(_, message)| message)),
    };
    void(format!("passes from its start, but with a shared boot it {end_of_copy}"))
}

impl Test<'_> {
    /// The log of a seed, with its variation as JSON.
    pub fn log_of(&self, seed: u64, variation: &str) -> String {
        self.start(&[(SEED, &seed.to_string()), (VARIATION, variation)]).outcome.log
    }

    pub fn run_plan_file(&self, plan: &Path) -> Run<Outcome> {
        self.start(&[(PLAN, &plan.to_string_lossy())])
    }

    /// One attempt to repeat the failure of a plan file on ext4.
    pub fn replay_on_ext4(&self, plan: &Path, attempt: u64) -> Ending {
        self.start(&[(PLAN, &plan.to_string_lossy()), (env::EXT4_ATTEMPT, &attempt.to_string())]).ending
    }

    fn surroundings(&self, variables: &[(&str, &str)]) -> Surroundings {
        // Empty counts as unset: parallel runs must not inherit one file to write to.
        let usual = [(ANSWER, "1"), ("RUST_BACKTRACE", "0"), (TRACE, ""), (REPORT, ""), (VARIATION, "")];
        let date = self.date.to_string();
        let date = [(env::DATE, date.as_str())];
        let env = usual.iter().chain(&date).chain(variables).map(|(name, value)| ((*name).into(), (*value).into()));
        Surroundings { dir: None, env: env.chain(self.call.variables()).collect(), memory: Some(MEMORY_LIMIT) }
    }

    fn start(&self, variables: &[(&str, &str)]) -> Run<Outcome> {
        replay::fix_addresses();
        match child::run(&replay::arguments(self.name), &self.surroundings(variables), self.timeout) {
            Ok(ended) => self.read(&ended),
            Err(error) => void(format!("could not be started: {error}")),
        }
    }

    fn read(&self, ended: &Ended) -> Run<Outcome> {
        let output = String::from_utf8_lossy(&ended.out);
        let marker = format!("{ANSWER} ");
        let answer: Option<Answer> =
            output.split(&marker).skip(1).find_map(|rest| serde_json::from_str(rest.lines().next()?).ok());

        let why_void = self.why_void(ended, answer.as_ref());
        let fingerprint =
            answer.as_ref().map(|answer| Fingerprint { trace_hash: answer.trace_hash.clone(), result: Value::Null });

        let mut answer = answer.unwrap_or_default();
        if answer.failure.is_none() && ended.status.is_ok_and(|status| !status.success()) {
            answer.failure = Some((SimTime::ZERO, "the test failed after its simulation".into()));
        }

        let ending = match (why_void, &answer.failure) {
            (Some(why), _) => Ending::Void(why),
            (None, Some((_, message))) => {
                Ending::failed(answer.signature.clone().unwrap_or_else(|| failures::signature(message, |_| None)))
            }
            (None, None) => Ending::Passed,
        };

        let log = shortened(ended.err.rsplit(env::RESTART).next().unwrap_or_default());
        Run {
            ending,
            fingerprint,
            feedback: answer.feedback.take(),
            survey: answer.survey.take(),
            outcome: Outcome { answer, log },
        }
    }

    /// Why a run shows nothing about the system: it was killed, or the test has a mistake.
    fn why_void(&self, ended: &Ended, answer: Option<&Answer>) -> Option<String> {
        let status = match ended.status {
            Ok(status) => status,
            Err(Killed::Time) => return Some(format!("fails by taking longer than {:?}", self.timeout)),
            Err(Killed::Memory) => {
                return Some(format!("fails by taking more than {} of memory", ByteSize(MEMORY_LIMIT)));
            }
        };
        if let Some(signal) = status.signal() {
            return Some(format!("fails by signal {signal}"));
        }

        match answer {
            Some(answer) => answer.kind.is_some_and(FailureKind::is_void).then(|| "fails".into()),
            None if status.success() => Some(format!(
                "did not run: `{}` cannot be started by its name; call `run` from the test's own function",
                self.name
            )),
            None => Some("fails outside of the simulation".into()),
        }
    }
}

/// The last lines of a log, and the last faults before them.
fn shortened(log: &str) -> String {
    let lines: Vec<&str> = log.trim_end().lines().collect();
    let (before, last) = lines.split_at(lines.len().saturating_sub(LINES));
    let faults: Vec<&&str> =
        before.iter().filter(|line| matches!(line.split_whitespace().nth(1), Some("fault" | "ends"))).collect();
    let shown = &faults[faults.len().saturating_sub(LINES)..];
    let left_out = before.len() - shown.len();
    let gap = (left_out > 0).then(|| format!("    ... {left_out} other lines before\n"));
    gap.into_iter().chain(shown.iter().copied().chain(last).map(|line| format!("    {line}\n"))).collect()
}
