//! Starts workers, and keeps the booted ones for later runs.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use stormglass_lab::__private::driver::{Resident, Small, Unanswered};
use stormglass_lab::base::lock;
use stormglass_lab::erased;
use stormglass_lab::harness::search::child::Surroundings;
use stormglass_lab::session::MOST_CUTS;

use crate::evidence::MustAct;
use crate::images::{Images, Shared, SharedPaths};
use crate::play::boot_of;
use crate::worker::{Boot, LIMITS, Order, WORKER, judge_lost_run};
use crate::{Outcome, Scenario, Verdict};

/// A run ends itself at its timeout, and tells its plan. One that has not answered this much later is killed.
const TIME_TO_ANSWER: Duration = Duration::from_secs(5);

/// The files that a run writes.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Outputs {
    pub trace: Option<PathBuf>,
    pub perfetto: bool,
    pub report: Option<PathBuf>,
    /// The command that the report shows.
    pub again: String,
    /// Whether it is its command's only run, so that no other can make up for the evidence that it lacks.
    pub is_only_run: bool,
}

/// What the runs that a worker can fork have in common.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Booted {
    boot: u64,
    gives_feedback: bool,
    /// The seed whose calm run it follows, and the attempt on ext4 that this run is.
    trunk: Option<(u64, Option<u64>)>,
}

impl Booted {
    fn of(order: &Order) -> Self {
        let trunk = order.small.as_ref().map(|_| (order.seed, order.ext4_attempt));
        Self { boot: boot_of(order.seed), gives_feedback: order.variation.is_some(), trunk }
    }
}

/// A worker that waits for an order.
struct Idle {
    booted: Booted,
    /// How far it has followed the calm run. It cannot go back.
    reached: Duration,
    worker: Worker,
}

struct Worker(Resident);

/// Starts this program as a worker, whose standard output the caller sets.
pub fn worker_command() -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.env(WORKER, "1").stdin(Stdio::piped()).stderr(Stdio::null());
    // Ctrl-C is for this process.
    command.process_group(0);
    Ok(command)
}

impl Worker {
    fn start(boot: &Boot, around: &Surroundings) -> io::Result<Self> {
        let mut command = worker_command()?;
        command.envs(around.env.iter().cloned());
        if let Some(directory) = &around.dir {
            command.current_dir(directory);
        }

        let child = Resident::start(&mut command)?;
        child.tell(&json!(boot))?;
        Ok(Self(child))
    }

    fn run(&mut self, order: &Order, timeout: Duration) -> Outcome {
        let lost = |verdict, why: String| Outcome::without_run(order.seed, verdict, why);

        match self.0.ask(&json!(order), timeout.saturating_add(TIME_TO_ANSWER)) {
            Ok(line) => erased::from_json(&line)
                .unwrap_or_else(|error| lost(Verdict::Crash, format!("the run's answer is unreadable: {error}"))),
            Err(Unanswered::TooLate) => {
                lost(Verdict::OverBudget, format!("the run took longer than {timeout:?}; see --timeout"))
            }
            Err(Unanswered::Ended(status)) => {
                let (verdict, why) = match status {
                    Ok(status) => judge_lost_run(status),
                    Err(error) => (Verdict::Crash, error.to_string()),
                };
                lost(verdict, format!("the harness ended without a result: {why}"))
            }
        }
    }
}

/// Runs a scenario. Any number of threads may use it.
pub struct Pool {
    pub scenario: Scenario,
    /// The wall-clock limit of one run.
    pub timeout: Duration,
    idle: Mutex<Vec<Idle>>,
    images: OnceLock<Result<Shared, String>>,
}

impl Pool {
    pub const fn new(scenario: Scenario, timeout: Duration) -> Self {
        Self { scenario, timeout, idle: Mutex::new(Vec::new()), images: OnceLock::new() }
    }

    /// The images of all its runs. The first call builds them.
    pub fn images(&self) -> Result<&SharedPaths, String> {
        let shared = self.images.get_or_init(|| {
            let images = Images::build(&self.scenario)?;
            images.share().map_err(|error| format!("cannot keep the images for the runs: {error}"))
        });
        shared.as_ref().map(|shared| &shared.paths).map_err(String::clone)
    }

    /// The scenario's own run of a seed.
    pub fn order(&self, seed: u64) -> Order {
        Order {
            seed,
            steps: self.scenario.all_steps(),
            must_act: MustAct::of(&self.scenario, seed),
            recorded: self.scenario.recorded_at(seed).cloned(),
            is_canary: false,
            has_storm: self.scenario.storm.is_some(),
            variation: None,
            small: None,
            ext4_attempt: None,
            cuts: self.scenario.cuts.clone(),
            timeout: self.timeout,
            avoided_kinds: BTreeSet::new(),
        }
    }

    /// Runs an order in a fork of a booted worker, or with `alone` from its boot on. A run that finds a spin loop starts again.
    pub fn carry_out(&self, mut order: Order, alone: Option<&Outputs>, around: &Surroundings) -> Outcome {
        loop {
            let outcome = self.try_once(&order, alone, around);

            match outcome.answer.needed_cut {
                Some(cut) if outcome.answer.cuts.len() < MOST_CUTS && !order.cuts.contains(&cut) => {
                    order.cuts.push(cut)
                }
                _ => return outcome,
            }
        }
    }

    fn try_once(&self, order: &Order, alone: Option<&Outputs>, around: &Surroundings) -> Outcome {
        let booted = Booted::of(order);
        let reached = order.small.as_ref().map(Small::calm_for).unwrap_or_default();
        let idle = if alone.is_none() { self.take(booted, reached) } else { None };

        // A single run builds its own images, which saves a copy of the files of this machine.
        let images = match (!alone.is_some_and(|outputs| outputs.is_only_run)).then(|| self.images()).transpose() {
            Ok(images) => images,
            Err(why) => return Outcome::without_run(order.seed, Verdict::BadInput, why),
        };
        let start = || Worker::start(&Boot { images: images.cloned(), ..self.boot(order, alone) }, around);

        let mut worker = match idle.map_or_else(start, Ok) {
            Ok(worker) => worker,
            Err(error) => {
                return Outcome::without_run(
                    order.seed,
                    Verdict::OverBudget,
                    format!("cannot start a worker: {error}; {LIMITS}"),
                );
            }
        };
        let outcome = worker.run(order, self.timeout);

        if outcome.booted && !outcome.is_last && alone.is_none() {
            lock(&self.idle).push(Idle { booted, reached, worker });
        } else {
            worker.0.see_off(self.timeout);
        }
        outcome
    }

    pub fn boot(&self, order: &Order, alone: Option<&Outputs>) -> Boot {
        Boot {
            scenario: self.scenario.clone(),
            deployment: self.scenario.deployment.clone(),
            images: None,
            is_shell: false,
            seed: order.seed,
            cuts: order.cuts.clone(),
            gives_feedback: order.variation.is_some(),
            enumerates: order.small.is_some(),
            is_canary: order.is_canary,
            alone: alone.cloned(),
        }
    }

    /// An idle worker that has booted so, and has not passed this time of the calm run. If there is none, another one
    /// makes room.
    fn take(&self, wanted: Booted, time: Duration) -> Option<Worker> {
        let mut idle = lock(&self.idle);
        if idle.is_empty() {
            return None;
        }

        let fitting = (0..idle.len()).filter(|index| idle[*index].booted == wanted && idle[*index].reached <= time);
        let nearest = fitting.max_by_key(|index| idle[*index].reached);
        let Idle { worker, .. } = idle.remove(nearest.unwrap_or(0));
        // Dropping a worker waits for its end.
        drop(idle);
        nearest.map(|_| worker)
    }
}
