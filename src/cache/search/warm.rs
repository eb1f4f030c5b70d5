//! Keeps booted clusters of real Alluxio in child processes, which fork them for each run.
//!
//! A child reads one [`Question`] on each line, and prints one [`Answer`] for it. `cli/upstream.rs` is that child.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::children::{self, Trial};
use crate::base::{Seed, lock};
use crate::cache::oracle::Verdict;
use crate::cache::outcome::Outcome;
use crate::cache::runner::upstream::{Judged, Order};
use crate::cache::scenario::Scenario;
use crate::driver::{Input, Resident, Small, Survey, Unanswered};
use crate::erased;
use crate::harness::search::probe::Feedback;
use crate::harness::variation::Branch;
use crate::world::engine::EngineKind;

/// A process with this variable is such a child.
pub const CHILD: &str = "STORMGLASS_WARM_ALLUXIO";
/// A round of a hunt has two boots: that of its calm run, and that of its short storms. Each takes gigabytes.
const MOST_IDLE: usize = 2;

#[derive(Serialize, Deserialize)]
pub struct Question {
    /// Of the scenario, as the command line takes it.
    pub path: String,
    pub upstream: String,
    pub known: Vec<String>,
    seed: Seed,
    variation: Option<Vec<Branch>>,
    small: Option<Small>,
    is_canary: bool,
    pub cuts: Vec<u64>,
}

impl Question {
    pub fn input(&self) -> Input {
        let Self { seed, variation, small, is_canary, .. } = self;
        Input { variation: variation.clone(), small: small.clone(), is_canary: *is_canary, ..Input::new(0, *seed) }
    }
}

#[derive(Serialize, Deserialize)]
pub struct Answer {
    pub result: Reply,
    /// Whether the child still has its booted cluster.
    pub is_warm: bool,
}

#[derive(Serialize, Deserialize)]
pub enum Reply {
    Judged(Box<Outcome>, Option<Feedback>, Option<Survey>),
    NeedsCuts(Vec<u64>),
    /// Why the run has no outcome.
    Failed(String),
}

/// The idle children, each after what its boot depends on. The one that was used longest ago is first.
#[derive(Default)]
pub struct Warm(Mutex<Vec<(String, Resident)>>);

fn start_child() -> io::Result<Resident> {
    let mut command = Command::new(std::env::current_exe()?);
    // Ctrl-C is for this process. The child writes to standard error only if it crashes.
    Resident::start(command.env(CHILD, "1").process_group(0))
}

impl Warm {
    /// Runs an input of a scenario that has an `upstream`. Any number of threads may call it.
    pub fn run(&self, scenario: &Scenario, input: &Input, limit: Duration) -> Judged {
        self.try_run(scenario, input, limit).unwrap_or_else(|(verdict, why)| {
            let trial = Trial { scenario, engine: EngineKind::Glass, seed: input.seed };
            Judged { outcome: children::died(&trial, verdict, why), feedback: None, survey: None }
        })
    }

    fn try_run(&self, scenario: &Scenario, input: &Input, limit: Duration) -> Result<Judged, (Verdict, String)> {
        let boot = Order::new(scenario, input.clone(), Vec::new()).map_err(|why| (Verdict::Crash, why))?.boot();
        let mut question = Question {
            path: scenario.path.clone(),
            upstream: scenario.upstream.clone().unwrap_or_default(),
            known: scenario.spec.known.iter().cloned().collect(),
            seed: input.seed,
            variation: input.variation.clone(),
            small: input.small.clone(),
            is_canary: input.is_canary,
            cuts: Vec::new(),
        };

        loop {
            match self.ask(&boot, &question, limit)? {
                Reply::Judged(outcome, feedback, survey) => {
                    let outcome = Outcome { upstream: scenario.upstream.clone(), ..*outcome };
                    return Ok(Judged { outcome, feedback, survey });
                }
                Reply::NeedsCuts(cuts) => question.cuts = cuts,
                Reply::Failed(why) => return Err((Verdict::Crash, why)),
            }
        }
    }

    fn ask(&self, boot: &str, question: &Question, limit: Duration) -> Result<Reply, (Verdict, String)> {
        let crash = |why: String| (Verdict::Crash, why);
        let child = self.take(boot).map_or_else(start_child, Ok);
        let mut child = child.map_err(|error| crash(format!("the run could not be started: {error}")))?;

        let line = child.ask(&json!(question), limit).map_err(|why| match why {
            Unanswered::TooLate => {
                let took = format!("longer than {} s of wall-clock time", limit.as_secs_f64());
                (Verdict::OverBudget, format!("the run took {took} and was killed"))
            }
            Unanswered::Ended(Ok(status)) => crash(format!("the run's process ended with {status}")),
            Unanswered::Ended(Err(error)) => crash(format!("the run's process is lost: {error}")),
        })?;

        let answer: Answer =
            erased::from_json(&line).map_err(|error| crash(format!("the run's answer is unreadable: {error}")))?;
        if answer.is_warm {
            lock(&self.0).push((boot.into(), child));
        }
        Ok(answer.result)
    }

    /// An idle child with this boot. If there is none, the oldest one makes room.
    fn take(&self, boot: &str) -> Option<Resident> {
        let mut idle = lock(&self.0);
        if let Some(place) = idle.iter().rposition(|(own, _)| own == boot) {
            return Some(idle.remove(place).1);
        }

        let leaving = (idle.len() >= MOST_IDLE).then(|| idle.remove(0));
        // Dropping a child waits for its end.
        drop(idle);
        drop(leaving);
        None
    }
}
