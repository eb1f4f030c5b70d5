//! Starts workers, and keeps the booted ones, whose copies make the runs.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use stormglass_lab::__private::driver::{Boots, CopyRequest, NoCopy, Resident, Unanswered};
use stormglass_lab::base::lock;
use stormglass_lab::erased;
use stormglass_lab::harness::search::child::Surroundings;
use stormglass_lab::session::MOST_CUTS;

use crate::evidence::MustAct;
use crate::images::{Images, Shared, SharedPaths};
use crate::stage::COMPLETED;
use crate::worker::{Boot, LIMITS, Order, REAPS, WORKER, judge_lost_run};
use crate::workload::{Choice, TestOrder};
use crate::{Outcome, Scenario, Verdict};
use stormglass_lab::__private::boot_of;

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

/// A copy of a booted worker that follows the calm run of a seed, and waits for its next try.
struct Trunk {
    seed: u64,
    /// The attempt on ext4 that its runs are.
    ext4_attempt: Option<u64>,
    /// How far it has followed the calm run. It cannot go back.
    reached: Duration,
    worker: Resident,
}

/// Starts this program as a worker, whose standard output the caller sets.
pub fn worker_command() -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.env(WORKER, "1").stdin(Stdio::piped()).stderr(Stdio::null());
    // Ctrl-C is for this process.
    command.process_group(0);
    Ok(command)
}

fn start_worker(boot: &Boot, around: &Surroundings) -> io::Result<Resident> {
    let mut command = worker_command()?;
    command.envs(around.env.iter().cloned());
    if let Some(directory) = &around.dir {
        command.current_dir(directory);
    }
    if boot.images.is_some() {
        command.env(REAPS, "1");
    }

    let worker = Resident::start(&mut command)?;
    worker.tell(&json!(boot))?;
    Ok(worker)
}

fn ask(worker: &mut Resident, order: &Order) -> Result<String, Unanswered> {
    worker.ask(&json!(order), order.timeout.saturating_add(TIME_TO_ANSWER))
}

fn outcome_of(order: &Order, answer: Result<String, Unanswered>) -> Outcome {
    let lost = |verdict, why: String| Outcome::without_run(order.seed, verdict, why);

    match answer {
        Ok(line) => erased::from_json(&line)
            .unwrap_or_else(|error| lost(Verdict::Crash, format!("the run's answer is unreadable: {error}"))),
        Err(Unanswered::TooLate) => {
            lost(Verdict::OverBudget, format!("the run took longer than {:?}; see --timeout", order.timeout))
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

/// The outcome of a run that has got no worker.
type Unstarted = Box<Outcome>;

fn at_limit(order: &Order, what: &str, error: &io::Error) -> Unstarted {
    Box::new(Outcome::without_run(order.seed, Verdict::OverBudget, format!("{what}: {error}; {LIMITS}")))
}

/// Runs a scenario. Any number of threads may use it.
pub struct Pool {
    pub scenario: Scenario,
    /// The wall-clock limit of one run.
    pub timeout: Duration,
    trunks: Mutex<Vec<Trunk>>,
    boots: Boots<u64>,
    images: Arc<OnceLock<Result<Shared, String>>>,
    /// What has stayed wrong for the whole of `ready_within` in its runs.
    lasting_troubles: Mutex<BTreeSet<String>>,
    /// Whether its runs are trials.
    is_trial: bool,
    /// The services that have completed in its trial, once a failure has needed that.
    unnamed_jobs: OnceLock<BTreeSet<String>>,
}

impl Pool {
    pub fn new(scenario: Scenario, timeout: Duration) -> Self {
        Self {
            scenario,
            timeout,
            trunks: Mutex::default(),
            boots: Boots::default(),
            images: Arc::default(),
            lasting_troubles: Mutex::default(),
            is_trial: false,
            unnamed_jobs: OnceLock::new(),
        }
    }

    /// For a scenario with the same images, such as a plan of this one. To build them takes longer than most runs.
    pub fn for_variant(&self, scenario: Scenario) -> Self {
        Self { images: self.images.clone(), ..Self::new(scenario, self.timeout) }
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
        let only = self.scenario.tests.as_ref().map(|tests| tests.only.clone());

        Order {
            seed,
            steps: self.scenario.all_steps(),
            run_keys: self.scenario.run_keys(),
            must_act: MustAct::of(&self.scenario, seed),
            recorded: self.scenario.recorded_at(seed).cloned(),
            is_canary: false,
            is_only_run: false,
            has_storm: self.scenario.storm.is_some(),
            variation: None,
            small: None,
            ext4_attempt: None,
            cuts: self.scenario.cuts.clone(),
            timeout: self.timeout,
            avoided_kinds: BTreeSet::new(),
            tests: TestOrder { choice: Choice::of(only.unwrap_or_default()), ..TestOrder::default() },
            lasting_troubles: lock(&self.lasting_troubles).clone(),
            unnamed_jobs: BTreeSet::new(),
        }
    }

    /// Boots the deployment and sets its workloads up, without any fault.
    pub fn trial(&self) -> Outcome {
        let mut scenario = self.scenario.clone();
        scenario.boot = None;
        let pool = Self { is_trial: true, ..self.for_variant(scenario) };

        let order =
            Order { steps: None, must_act: MustAct::Nothing, recorded: None, has_storm: false, ..pool.order(0) };
        pool.run_to_end(order, Some(&Outputs::default()), &Surroundings::default())
    }

    /// The services that complete without any fault, if one of them may have made this run fail.
    fn unnamed_jobs_of(&self, outcome: &Outcome) -> Option<&BTreeSet<String>> {
        let Scenario { deployment, jobs, .. } = &self.scenario;
        let is_named = |service: &String| jobs.contains(service) || deployment.jobs.contains(service);
        let has_candidate = deployment.containers.iter().any(|own| own.may_be_one_shot() && !is_named(&own.service));

        let has_completion = outcome.answer.counts.contains_key(COMPLETED);
        if self.is_trial || outcome.verdict != Verdict::LivenessViolation || !has_completion || !has_candidate {
            return None;
        }
        Some(self.unnamed_jobs.get_or_init(|| self.trial().facts.jobs)).filter(|jobs| !jobs.is_empty())
    }

    /// Runs an order in a fork of a booted worker, or with `alone` from its boot on.
    ///
    /// A failure of the team's tests gets its control. If that shows the same, the run is repeated with this excuse,
    /// since the failure has ended it before its other checks.
    pub fn carry_out(&self, mut order: Order, alone: Option<&Outputs>, around: &Surroundings) -> Outcome {
        loop {
            let outcome = self.run_to_end(order.clone(), alone, around);
            let Some(suspicion) = outcome.suspicion.as_ref().filter(|_| !order.is_canary) else { return outcome };

            let mut controls = Vec::new();
            let mut is_excused = false;
            for form in suspicion.control.forms() {
                let control = Order {
                    steps: None,
                    must_act: MustAct::Nothing,
                    recorded: None,
                    has_storm: false,
                    variation: None,
                    small: None,
                    avoided_kinds: BTreeSet::new(),
                    tests: TestOrder {
                        control: Some(form),
                        choice: Choice::of(outcome.chosen_tests.clone()),
                        ..TestOrder::default()
                    },
                    ..order.clone()
                };

                let control = self.run_to_end(control, None, around);
                if control.verdict == Verdict::OverBudget {
                    let why = format!("the control of a failed test has no result: {}", control.message);
                    return Outcome::without_run(order.seed, Verdict::OverBudget, why);
                }

                controls.extend(control.observed);
                is_excused = suspicion.excuse(&controls, &mut order.tests.excuses);
                if is_excused {
                    break;
                }
            }

            if !is_excused {
                return outcome;
            }

            // A few tests may fail by themselves, as when the test that cleans up after them is not among them.
            if order.tests.excuses.is_late_without_faults && !outcome.chosen_tests.is_empty() {
                order.tests = TestOrder { choice: Choice::Whole, ..TestOrder::default() };
            }
        }
    }

    /// A run that finds a spin loop starts again, and so does one that has taken a job for a server.
    pub(crate) fn run_to_end(&self, mut order: Order, alone: Option<&Outputs>, around: &Surroundings) -> Outcome {
        order.is_only_run = alone.is_some_and(|outputs| outputs.is_only_run);
        let alone = alone.filter(|outputs| !self.keeps_boot_of(&order, outputs));

        loop {
            let mut outcome = self.try_once(&order, alone, around);
            outcome.run_keys = order.run_keys.clone();
            lock(&self.lasting_troubles).append(&mut outcome.lasting_troubles);

            if order.unnamed_jobs.is_empty()
                && let Some(jobs) = self.unnamed_jobs_of(&outcome)
            {
                order.unnamed_jobs.clone_from(jobs);
                continue;
            }

            match outcome.answer.needed_cut {
                Some(cut) if outcome.answer.cuts.len() < MOST_CUTS && !order.cuts.contains(&cut) => {
                    order.cuts.push(cut)
                }
                _ => return outcome,
            }
        }
    }

    /// A single run with tests may need controls. It then runs in a fork too, unless it writes a file from its boot on.
    fn keeps_boot_of(&self, order: &Order, outputs: &Outputs) -> bool {
        let writes_file = outputs.trace.is_some() || outputs.report.is_some();
        self.scenario.tests.is_some() && outputs.is_only_run && order.small.is_none() && !writes_file
    }

    fn try_once(&self, order: &Order, alone: Option<&Outputs>, around: &Surroundings) -> Outcome {
        let worker = match alone {
            Some(_) => self.start(order, alone, around),
            None => self.take_trunk(order).map_or_else(|| self.copy(order, around), Ok),
        };
        let mut worker = match worker {
            Ok(worker) => worker,
            Err(outcome) => return *outcome,
        };
        let outcome = outcome_of(order, ask(&mut worker, order));

        match &order.small {
            Some(small) if outcome.booted && !outcome.is_last && alone.is_none() => {
                let Order { seed, ext4_attempt, .. } = *order;
                lock(&self.trunks).push(Trunk { seed, ext4_attempt, reached: small.calm_for(), worker });
            }
            _ => worker.see_off(self.timeout),
        }
        outcome
    }

    fn start(&self, order: &Order, alone: Option<&Outputs>, around: &Surroundings) -> Result<Resident, Unstarted> {
        let mut boot = self.boot(order, alone);

        // A single run builds its own images, which saves a copy of the files of this machine.
        if !alone.is_some_and(|outputs| outputs.is_only_run) {
            let images = self.images().map_err(|why| Outcome::without_run(order.seed, Verdict::BadInput, why))?;
            boot.images = Some(images.clone());
        }
        start_worker(&boot, around).map_err(|error| at_limit(order, "cannot start a worker", &error))
    }

    /// A copy of the worker that has booted for this order's seed.
    fn copy(&self, order: &Order, around: &Surroundings) -> Result<Resident, Unstarted> {
        let boot = || {
            let mut worker = self.start(order, None, around)?;
            let answer = ask(&mut worker, order);
            if answer.as_ref().is_ok_and(|line| line == CopyRequest::READY) {
                return Ok(worker);
            }

            worker.see_off(self.timeout);
            Err(Box::new(outcome_of(order, answer)))
        };

        let within = self.timeout.saturating_add(TIME_TO_ANSWER);
        self.boots.copy(boot_of(order.seed), boot, within).map_err(|why| match why {
            NoCopy::Boot(outcome) => outcome,
            NoCopy::Fork(error) => at_limit(order, "the fork of the simulation failed", &error),
        })
    }

    pub fn boot(&self, order: &Order, alone: Option<&Outputs>) -> Boot {
        Boot {
            scenario: self.scenario.clone(),
            deployment: self.scenario.deployment.clone(),
            images: None,
            is_shell: false,
            is_trial: self.is_trial,
            seed: order.seed,
            cuts: order.cuts.clone(),
            alone: alone.cloned(),
        }
    }

    /// For a calm run or a try: the trunk that is nearest to its first fault, and has not passed it. If there is none,
    /// another trunk makes room.
    fn take_trunk(&self, order: &Order) -> Option<Resident> {
        let time = order.small.as_ref()?.calm_for();
        let mut trunks = lock(&self.trunks);
        if trunks.is_empty() {
            return None;
        }

        let fits = |trunk: &Trunk| {
            trunk.seed == order.seed && trunk.ext4_attempt == order.ext4_attempt && trunk.reached <= time
        };
        let fitting = (0..trunks.len()).filter(|index| fits(&trunks[*index]));
        let nearest = fitting.max_by_key(|index| trunks[*index].reached);
        let Trunk { worker, .. } = trunks.remove(nearest.unwrap_or(0));

        // Dropping a worker waits for its end.
        drop(trunks);
        nearest.map(|_| worker)
    }
}
