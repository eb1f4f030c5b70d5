//! Keeps booted clusters of real Alluxio in child processes, which make a copy of themselves for each run.
//!
//! A child boots for its first [`Question`]. Each copy reads one question, and prints its [`Reply`]. A child whose boot
//! fails replies by itself. `cli/upstream.rs` is that child.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::children::{self, Trial};
use crate::base::{Seed, lock};
use crate::driver::{Boots, CopyRequest, Input, NoCopy, Resident, Small, Survey, Unanswered};
use crate::erased;
use crate::harness::search::probe::Feedback;
use crate::harness::variation::Branch;
use crate::oracle::Verdict;
use crate::outcome::Outcome;
use crate::runner::upstream::{Judged, Order};
use crate::scenario::Scenario;
use crate::world::engine::EngineKind;

/// A process with this variable is such a child.
pub const CHILD: &str = "STORMGLASS_WARM_ALLUXIO";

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
pub enum Reply {
    Judged(Box<Outcome>, Option<Feedback>, Option<Survey>),
    NeedsCuts(Vec<u64>),
    /// Why the run has no outcome.
    Failed(String),
}

/// Each boot is named by all that it depends on.
#[derive(Default)]
pub struct Warm {
    boots: Boots<String>,
    failed_boots: Mutex<BTreeSet<String>>,
}

/// Why a run has no reply.
type Lost = (Verdict, String);

fn boot_of(scenario: &Scenario, input: &Input) -> Result<String, String> {
    Ok(Order::new(scenario, input.clone(), Vec::new())?.boot())
}

fn reply_in(answer: Result<String, Unanswered>, limit: Duration) -> Result<Reply, Lost> {
    let crash = |why: String| (Verdict::Crash, why);

    let line = answer.map_err(|why| match why {
        Unanswered::TooLate => {
            let took = format!("longer than {} s of wall-clock time", limit.as_secs_f64());
            (Verdict::OverBudget, format!("the run took {took} and was killed"))
        }
        Unanswered::Ended(Ok(status)) => crash(format!("the run's process ended with {status}")),
        Unanswered::Ended(Err(error)) => crash(format!("the run's process is lost: {error}")),
    })?;
    erased::from_json(&line).map_err(|error| crash(format!("the run's answer is unreadable: {error}")))
}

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

    pub(crate) fn has_failed_boot(&self, scenario: &Scenario, input: &Input) -> bool {
        let failed = lock(&self.failed_boots);
        !failed.is_empty() && boot_of(scenario, input).is_ok_and(|boot| failed.contains(&boot))
    }

    fn try_run(&self, scenario: &Scenario, input: &Input, limit: Duration) -> Result<Judged, Lost> {
        let boot = boot_of(scenario, input).map_err(|why| (Verdict::Crash, why))?;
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

    fn ask(&self, boot: &str, question: &Question, limit: Duration) -> Result<Reply, Lost> {
        let start = || {
            let unstarted = |error| Box::new(Err((Verdict::Crash, format!("the run could not be started: {error}"))));
            let mut child = start_child().map_err(unstarted)?;

            match child.ask(&json!(question), limit) {
                Ok(line) if line == CopyRequest::READY => Ok(child),
                answer => Err(Box::new(reply_in(answer, limit))),
            }
        };

        match self.boots.copy(boot.into(), start, limit) {
            Ok(mut copy) => reply_in(copy.ask(&json!(question), limit), limit),
            Err(NoCopy::Fork(error)) => Err((Verdict::Crash, format!("the simulation cannot be forked: {error}"))),
            Err(NoCopy::Boot(reply)) => {
                if matches!(*reply, Ok(Reply::Judged(..))) {
                    lock(&self.failed_boots).insert(boot.into());
                }
                *reply
            }
        }
    }
}
