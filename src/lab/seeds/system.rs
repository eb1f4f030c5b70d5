//! A user's test as a system under test: each run starts the test's binary again.

use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::call::Call;
use super::env::{self, ANSWER, PLAN, REPORT, SEED, TRACE, VARIATION};
use super::plan::Plan;
use super::replay;
use super::session::Answer;
use crate::base::{ByteSize, SimTime};
use crate::harness::search::child::{self, Killed, MEMORY_LIMIT, Surroundings};
use crate::harness::search::{System, failures, files};
use crate::sim::tell::MISTAKE;

/// Lines of the log that a failure is shown with.
const LINES: usize = 40;

pub(super) struct Test<'a> {
    pub name: &'a str,
    pub call: &'a Call,
    pub timeout: Duration,
}

/// One run.
#[derive(Debug, Default)]
pub(super) struct Run {
    pub answer: Answer,
    /// The end of its log.
    pub log: String,
    /// Why it shows nothing about the system: it was killed, or the test has a mistake.
    pub void: Option<String>,
}

impl Run {
    /// The name of its failure folder.
    pub fn signature(&self) -> Option<String> {
        let (_, message) = self.answer.failure.as_ref().filter(|_| self.void.is_none())?;
        Some(self.answer.signature.clone().unwrap_or_else(|| failures::signature(message, |_| None)))
    }
}

/// A path that no other run of this process uses.
fn scratch(extension: &str) -> std::path::PathBuf {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    files::scratch(&format!("{}.{extension}", COUNT.fetch_add(1, Ordering::Relaxed)))
}

impl Test<'_> {
    /// Runs a seed. With a variation, given as JSON, it gives feedback; an empty text is none.
    pub fn varied(&self, seed: u64, variation: &str) -> Run {
        self.start(&[(SEED, &seed.to_string()), (VARIATION, variation)])
    }

    /// Runs a plan file, and writes its HTML report.
    pub fn report(&self, plan: &Path, report: &Path) -> Run {
        self.start(&[(PLAN, &plan.to_string_lossy()), (REPORT, &report.to_string_lossy())])
    }

    /// Runs a seed a second time; says how the runs differ, if they do.
    pub fn differs(&self, seed: u64, variation: &str, first: &Run) -> Option<String> {
        let second = self.varied(seed, variation);
        if second.answer.trace_hash == first.answer.trace_hash {
            return None;
        }
        if let Some(why) = second.void {
            return Some(format!("{why} in its second run, but not in its first"));
        }
        let traces = [scratch("trace"), scratch("trace")];
        for path in &traces {
            self.start(&[(SEED, &seed.to_string()), (VARIATION, variation), (TRACE, &path.to_string_lossy())]);
        }
        let difference = env::difference(&traces);
        traces.iter().for_each(|path| files::remove(path));
        Some(format!(
            "is nondeterministic, so seeds do not reproduce runs:\n\n{difference}\n\nSomething takes time or randomness from \
             outside the simulation. Look for threads, files and sockets of std, for the real `tokio` in a dependency (its `select!`, \
             `StreamMap`), for the instructions `rdrand` and `rdseed`, and for memory addresses that are hashed or compared where address \
             randomization cannot be switched off, as under Docker's default seccomp profile"
        ))
    }

    fn start(&self, variables: &[(&str, &str)]) -> Run {
        let args = replay::arguments(self.name);
        replay::fix_addresses();
        // Empty counts as unset: parallel runs must not inherit one file to write to.
        let usual = [(ANSWER, "1"), ("RUST_BACKTRACE", "0"), (TRACE, ""), (REPORT, ""), (VARIATION, "")];
        let env = usual.iter().chain(variables).map(|(name, value)| ((*name).into(), (*value).into()));
        let env = env.chain(self.call.variables()).collect();
        let ended = match child::run(&args, &Surroundings { dir: None, env, memory: Some(MEMORY_LIMIT) }, self.timeout)
        {
            Ok(ended) => ended,
            Err(error) => return Run { void: Some(format!("could not be started: {error}")), ..Run::default() },
        };
        let output = String::from_utf8_lossy(&ended.out);
        let marker = format!("{ANSWER} ");
        let answer: Option<Answer> =
            output.split(&marker).skip(1).find_map(|rest| serde_json::from_str(rest.lines().next()?).ok());
        let log = ended.err.rsplit(env::RESTART).next().unwrap_or_default();
        let void = match (ended.status, &answer) {
            (Err(Killed::Time), _) => Some(format!("fails by taking longer than {:?}", self.timeout)),
            (Err(Killed::Memory), _) => Some(format!("fails by taking more than {} of memory", ByteSize(MEMORY_LIMIT))),
            (Ok(status), _) if status.signal().is_some() => {
                status.signal().map(|signal| format!("fails by signal {signal}"))
            }
            _ if log.contains(MISTAKE) => Some("fails".into()),
            (Ok(status), None) if status.success() => Some(format!(
                "did not run: `{}` cannot be started by its name; call `run` from the test's own function",
                self.name
            )),
            (Ok(_), None) => Some("fails outside of the simulation".into()),
            (Ok(_), Some(_)) => None,
        };
        let mut answer = answer.unwrap_or_default();
        if answer.failure.is_none() && ended.status.is_ok_and(|status| !status.success()) {
            answer.failure = Some((SimTime::ZERO, "the test failed after its simulation".into()));
        }
        Run { answer, log: shortened(log), void }
    }
}

impl System for Test<'_> {
    type Run = Run;

    fn run(&self, plan: &Value) -> Option<Run> {
        let path = scratch("yaml");
        files::write(&path, &Plan::deserialize(plan).ok()?.text()).ok()?;
        let run = self.start(&[(PLAN, &path.to_string_lossy())]);
        files::remove(&path);
        Some(run)
    }

    fn cause(&self, run: &Run) -> Option<String> {
        run.signature()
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
