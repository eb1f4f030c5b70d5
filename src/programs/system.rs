//! A scenario of executables as a system under test of the driver.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use stormglass_lab::__private::driver::shell_word;
use stormglass_lab::__private::driver::{
    Difference, Ending, FailureFiles, File, Fingerprint, Finished, Input, NeedsClockStep, OnExt4, Readme, Run,
    RunRecord, Small, Start, SystemUnderTest, Tolerance, Try, UsualFailure,
};
use stormglass_lab::__private::{Act, Detail, Planned, StepResult, boot_of};
use stormglass_lab::FileSystemKind;
use stormglass_lab::base::{Seed, lock};
use stormglass_lab::harness::search::child::Surroundings;
use stormglass_lab::harness::search::files;

use crate::evidence::MustAct;
use crate::outcome::Verbosity;
use crate::play::SILENT;
use crate::pool::Pool;
use crate::runner::STOPPED_EARLY;
use crate::scenario::{System, plan_of, tests_of_plan};
use crate::steering::{Steering, kinds_of};
use crate::usual::Script;
use crate::worker::Order;
use crate::workload::Choice;
use crate::{Outcome, Outputs, Scenario, Verdict, tested_code};

/// So many failures with one signature are run again on ext4.
const RERUNS: u32 = 3;

const fn is_restore(act: &Act) -> bool {
    matches!(act.detail, Detail::RestoreVolumes { .. })
}

/// One scenario, and the workers that run it.
pub struct Executables {
    pool: Pool,
    /// The name of this program, for commands.
    program: String,
    /// By signature: how many more failures are run again on ext4.
    reruns_left: Mutex<BTreeMap<String, u32>>,
    /// The same, without the steps of clocks.
    clock_reruns_left: Mutex<BTreeMap<String, u32>>,
    /// In a hunt that may choose its seeds.
    steering: Option<Mutex<Steering>>,
    failed_boots: Mutex<BTreeSet<u64>>,
    /// The failures that do not fail a hunt.
    pub tolerance: Tolerance,
    /// It hears of each run that has not passed, before the replay for its failure folder.
    pub on_failure: Mutex<Option<Listener>>,
}

pub type Listener = Box<dyn Fn(&Input, &Outcome) + Send>;

impl Executables {
    /// `timeout` is the wall-clock limit of one run.
    pub fn new(scenario: Scenario, timeout: Duration, program: String) -> Self {
        Self::with_pool(Pool::new(scenario, timeout), program)
    }

    const fn with_pool(pool: Pool, program: String) -> Self {
        Self {
            pool,
            program,
            reruns_left: Mutex::new(BTreeMap::new()),
            clock_reruns_left: Mutex::new(BTreeMap::new()),
            steering: None,
            failed_boots: Mutex::new(BTreeSet::new()),
            tolerance: Tolerance { data_loss: false, dependencies: false },
            on_failure: Mutex::new(None),
        }
    }

    /// From now on, it leaves out most of the seeds that would repeat a failure.
    pub fn steer(&mut self) {
        self.steering = Some(Mutex::default());
    }

    /// Whether a run counts as a failure.
    pub fn has_failed(&self, outcome: &Outcome) -> bool {
        !outcome.is_excused && self.tolerance.fails(outcome.verdict, outcome.is_accepted_loss, outcome.is_of_dependency)
    }

    pub const fn scenario(&self) -> &Scenario {
        &self.pool.scenario
    }

    /// What the runs depend on besides this program: the scenario, its deployment, its images and its mounted files.
    pub fn contents(&self) -> Result<Vec<Vec<u8>>, String> {
        let scenario = self.scenario();
        let images = self.pool.images()?.digests.clone();

        // Another checkout has the same contents.
        let mut portable = scenario.with_relative_paths();
        portable.root = None;
        Ok(vec![
            json!([portable, scenario.all_steps()]).to_string().into(),
            (images + &scenario.deployment.digest).into(),
            tested_code::of_variables(&scenario.deployment).into(),
        ])
    }

    /// Whether anything in it could notice a loss of data.
    pub fn may_check_data(&self) -> bool {
        self.scenario().reads_data_back() || !self.scenario().clients.is_empty()
    }

    /// Why its scenario cannot have this failure.
    pub fn why_not(&self, failure: &UsualFailure) -> Option<String> {
        self.scenario().script_of(failure).err()
    }

    /// Runs a seed from its boot on, and writes these files.
    pub fn run_alone(&self, input: &Input, outputs: &Outputs) -> Run<Outcome> {
        let order = self.order(input);
        let outcome = self.pool.carry_out(order.clone(), Some(outputs), &Surroundings::default());

        let mut outcome = self.look_behind_loss(self.rule_out_early_check(&order, Some(outputs), outcome));
        self.rerun(input, &mut outcome);
        judged(outcome)
    }

    /// A restore excuses all that came in its time, and a database all that it may have held. That includes what another
    /// fault has lost. So the other faults run once more without the steps that excuse the loss.
    fn look_behind_loss(&self, outcome: Outcome) -> Outcome {
        if outcome.verdict != Verdict::DataLoss {
            return outcome;
        }

        let mut steps = Vec::new();
        for (step, result) in outcome.answer.planned().iter().zip(outcome.answer.results()) {
            if !step.act().is_some_and(|act| self.excuses_loss(act, result, &outcome)) {
                steps.push(step.clone());
            }
        }

        let has_other_faults = steps.iter().filter_map(Planned::act).any(|act| act.kind.is_fault());
        if steps.len() == outcome.answer.planned().len() || !has_other_faults {
            return outcome;
        }

        let Some(Run { outcome: mut without, .. }) = self.rerun_with(&outcome, &steps) else {
            return outcome;
        };
        let has_hidden_loss =
            without.verdict == Verdict::DataLoss && outcome.is_accepted_loss && !without.is_accepted_loss;
        if without.verdict != Verdict::SafetyViolation && !has_hidden_loss {
            return outcome;
        }

        without.message +=
            "\n  the run itself ended in a data loss, and this is the same run without the steps that excused it";
        without
    }

    /// The same run with other steps.
    fn rerun_with(&self, outcome: &Outcome, steps: &[Planned]) -> Option<Run<Outcome>> {
        let Outcome { seed, chosen_tests, run_keys, .. } = outcome;
        self.run_plan(&json!({"seed": seed, "steps": steps, "tests": chosen_tests, "run_keys": run_keys}))
    }

    /// Whether a step is a restore that may lose data, or hits a database whose loss an HTTP service has inherited.
    fn excuses_loss(&self, act: &Act, result: &StepResult, outcome: &Outcome) -> bool {
        let scenario = self.scenario();
        let mut stores = scenario.workloads.iter().filter_map(|workload| workload.store());
        let has_service = stores.any(|(system, _)| system == System::Http);

        let is_holder = |host: &String| {
            outcome.loss_holders.iter().any(|holder| scenario.service_or_host(holder) == scenario.service_or_host(host))
        };
        let hits_holder = match scenario.roles.get(&act.target) {
            Some(role) => role.on.names().iter().any(is_holder),
            None => is_holder(&act.target),
        };

        // A restore that has had no effect might have one without the other steps.
        let may_lose_data =
            !result.has_acted || result.hit.as_ref().is_some_and(|target| outcome.excusing_restores.contains(target));
        is_restore(act) && may_lose_data || has_service && hits_holder
    }

    /// Finds out what a failure depends on.
    fn rerun(&self, input: &Input, outcome: &mut Outcome) {
        let is_finding =
            [Verdict::SafetyViolation, Verdict::LivenessViolation, Verdict::Crash].contains(&outcome.verdict);
        if is_finding && outcome.booted {
            outcome.on_ext4 = self.rerun_on_ext4(input, outcome);
            outcome.needs_clock_step = self.rerun_without_clock_steps(outcome);
        }
    }

    /// None for a run without such steps, and once enough runs with its signature were tried.
    fn rerun_without_clock_steps(&self, outcome: &Outcome) -> Option<NeedsClockStep> {
        let mut steps = outcome.answer.planned().to_vec();
        steps.retain(|step| !step.act().is_some_and(|act| matches!(act.detail, Detail::ClockStep { .. })));
        if steps.len() == outcome.answer.planned().len() {
            return None;
        }

        let signature = outcome.signature()?;
        take_rerun(&self.clock_reruns_left, &signature)?;
        let again = self.rerun_with(outcome, &steps)?;
        Some(NeedsClockStep(again.ending.signature() != Some(&signature)))
    }

    /// Whether a failure under `posix` shows on ext4. None for any other run, and once enough runs with its signature were tried.
    fn rerun_on_ext4(&self, input: &Input, outcome: &Outcome) -> Option<OnExt4> {
        if self.scenario().filesystem != FileSystemKind::Posix {
            return None;
        }
        if !outcome.answer.has_used_posix() {
            return Some(OnExt4::Unaffected);
        }

        let signature = outcome.signature()?;
        take_rerun(&self.reruns_left, &signature)?;

        let mut scenario = self.scenario().clone();
        scenario.filesystem = FileSystemKind::Ext4;
        let pool = self.pool.for_variant(scenario);

        Some(OnExt4::find(&signature, |attempt| {
            let order = Order { ext4_attempt: Some(attempt), ..self.order(input) };
            judged(pool.carry_out(order, None, &Surroundings::default())).ending
        }))
    }

    /// What runs a plan file of this scenario, and writes its timeline.
    fn replay_of(&self, plan: &Path, timeline: &Path) -> Option<(Self, Input, Outputs)> {
        let system = Self::with_pool(self.pool.for_variant(Scenario::load(plan).ok()?), self.program.clone());
        let input = Input::new(0, Seed(system.scenario().seed.unwrap_or_default()));

        let again = format!("{} run {}", self.program, shell_word(&plan.to_string_lossy()));
        Some((system, input, Outputs { report: std::path::absolute(timeline).ok(), again, ..Outputs::default() }))
    }

    /// The plan of a run, as the driver shrinks it.
    pub fn plan(outcome: &Outcome) -> Value {
        plan_of(outcome)
    }

    fn order(&self, input: &Input) -> Order {
        let own = self.pool.order(input.seed.0);
        if input.small.is_none() {
            return Order { variation: input.variation.clone(), ..own };
        }

        if let Some(Small::Failure(failure)) = &input.small
            && let Ok(Script { steps, run_keys }) = self.scenario().script_of(failure)
        {
            let steps = Some(steps);
            return Order { steps, run_keys, has_storm: false, must_act: MustAct::Nothing, recorded: None, ..own };
        }

        // A fault may keep a written step from acting.
        let steps = Some(own.steps.clone().unwrap_or_default());
        Order { small: input.small.clone(), steps, has_storm: false, must_act: MustAct::Nothing, recorded: None, ..own }
    }

    /// A check may rely on clients that have run to their end. So a failure of an early check stands only if that check
    /// passes without the fault, with as many clients stopped. Otherwise the try runs to its end.
    fn rule_out_early_check(&self, order: &Order, alone: Option<&Outputs>, outcome: Outcome) -> Outcome {
        let Some(Small::Try(own)) = &order.small else { return outcome };
        let stopped = |outcome: &Outcome| outcome.answer.counts.get(STOPPED_EARLY).copied();
        if outcome.signature().is_none() || stopped(&outcome).is_none() {
            return outcome;
        }
        let run = |own: Try, alone| {
            let order = Order { small: Some(Small::Try(own)), ..order.clone() };
            self.pool.carry_out(order, alone, &Surroundings::default())
        };

        // Without the first fault, the line of a second one would never come.
        let mut without_faults = own.clone();
        without_faults.moments.truncate(1);
        if let Some(keys) = without_faults.moments.first_mut().and_then(Value::as_object_mut) {
            keys.retain(|key, _| key != "then" && key != "crash_state");
        }

        let control = run(without_faults, None);
        if control.signature().is_none() && stopped(&control) == stopped(&outcome) {
            return outcome;
        }

        run(Try { ends: self.scenario().lasting, ..own.clone() }, alone)
    }
}

/// None if the failures with this signature have had all their reruns.
fn take_rerun(reruns_left: &Mutex<BTreeMap<String, u32>>, signature: &str) -> Option<()> {
    let mut all = lock(reruns_left);
    let left = all.entry(signature.into()).or_insert(RERUNS);
    *left = left.checked_sub(1)?;
    Some(())
}

/// Each command of a plan, with the waits and the moments that come before it.
fn timed_commands(steps: &[Planned]) -> Vec<(Duration, usize, String)> {
    let mut commands = Vec::new();
    let mut waited = Duration::ZERO;
    let mut moments = 0;

    for step in steps {
        match step {
            Planned::Moment(moment) if moment.is_waited_for() => moments += 1,
            _ if step.act().is_some_and(Act::is_command) => commands.push((waited, moments, step.line())),
            // The waits of a storm count from its start.
            Planned::NextStorm => waited = Duration::ZERO,
            _ => waited += step.wait(),
        }
    }
    commands
}

/// What an outcome means to the driver.
fn judged(mut outcome: Outcome) -> Run<Outcome> {
    let ending = match outcome.signature() {
        _ if outcome.verdict == Verdict::BadInput => Ending::Void(outcome.message.clone()),
        Some(signature) => Ending::failed(signature),
        None => Ending::Passed,
    };

    let fingerprint = (!outcome.trace_hash().is_empty()).then(|| Fingerprint {
        trace_hash: outcome.trace_hash().into(),
        result: json!({
            "verdict": outcome.verdict,
            "message": outcome.message,
            "counts": outcome.answer.counts,
            "reached": outcome.answer.reached,
        }),
    });
    Run { ending, fingerprint, feedback: outcome.answer.take_feedback(), survey: outcome.answer.take_survey(), outcome }
}

impl SystemUnderTest for Executables {
    type Outcome = Outcome;
    type Record = RunRecord;

    fn run(&self, input: &Input, start: &Start) -> Run<Outcome> {
        if input.is_canary {
            let order = Order { is_canary: true, has_storm: false, recorded: None, ..self.order(input) };
            let outcome = self.pool.carry_out(order, None, &start.surroundings());

            // Whatever the loss has done to the run, the hunt goes on.
            return Run { ending: Ending::Passed, fingerprint: None, feedback: None, survey: None, outcome };
        }

        let alone = start.is_fresh.then(|| Outputs { trace: start.trace.clone(), ..Outputs::default() });
        // A fresh run only repeats another one.
        let steering = self.steering.as_ref().filter(|_| !start.is_fresh && input.small.is_none());
        let avoided_kinds = steering.map(|steering| lock(steering).avoided_kinds(input.seed.0)).unwrap_or_default();

        let order = Order { avoided_kinds, ..self.order(input) };
        let outcome = self.pool.carry_out(order.clone(), alone.as_ref(), &start.surroundings());
        let mut outcome = self.look_behind_loss(self.rule_out_early_check(&order, alone.as_ref(), outcome));
        if !start.is_fresh {
            self.rerun(input, &mut outcome);
        }
        // A run without a failure of its own was lost, and says nothing about its boot.
        if !outcome.booted && outcome.answer.failure.is_some() {
            lock(&self.failed_boots).insert(boot_of(input.seed.0));
        }

        if let Some(steering) = steering.filter(|_| !outcome.is_skipped) {
            let drawn =
                outcome.answer.planned().iter().zip(outcome.answer.results()).filter(|(_, result)| result.is_drawn);
            let kinds = kinds_of(&Vec::from_iter(drawn.map(|(step, _)| step.clone()))).collect();
            lock(steering).learn(kinds, outcome.signature().filter(|_| self.has_failed(&outcome)));
        }

        let is_news = !start.is_fresh && ![Verdict::Pass, Verdict::BadInput].contains(&outcome.verdict);
        if is_news && let Some(listener) = &*lock(&self.on_failure) {
            listener(input, &outcome);
        }
        judged(outcome)
    }

    fn usual_failures(&self) -> Vec<UsualFailure> {
        self.scenario().hunted_failures()
    }

    fn has_failed_boot(&self, input: &Input) -> bool {
        lock(&self.failed_boots).contains(&boot_of(input.seed.0))
    }

    fn is_failure(&self, outcome: &Outcome) -> bool {
        self.has_failed(outcome)
    }

    fn can_vary(&self, _: usize) -> bool {
        self.scenario().storm.is_some()
    }

    fn nondeterministic(&self, mut first: Outcome, difference: Difference) -> Run<Outcome> {
        let [left, right] = &difference.hashes;

        first.verdict = Verdict::Nondeterministic;
        first.message = format!("two runs differ: {left} and {right}\n{}", difference.text());
        first.log.clear();
        first.answer.signature = None;
        judged(first)
    }

    fn record(&self, finished: &Finished<Outcome>) -> RunRecord {
        let outcome = &finished.run.outcome;
        let mut record = outcome.answer.record(finished, &outcome.message);

        // The checkers of histories know only the clients.
        if let Some(lead) = record.lead.as_mut().filter(|lead| lead.services.is_empty()) {
            lead.services = self.scenario().workloads.iter().flat_map(|entry| entry.hosts.names()).cloned().collect();
        }

        RunRecord {
            verdict: outcome.verdict,
            is_of_dependency: outcome.is_of_dependency,
            is_excused: outcome.is_excused,
            on_ext4: outcome.on_ext4.clone(),
            canary: finished.input.is_canary.then_some(outcome.canary),
            stalls: outcome.outages.longest_by_kind(),
            needs_clock_step: outcome.needs_clock_step,
            is_skipped: outcome.is_skipped,
            ..record
        }
    }

    fn failure_files(&self, input: &Input, outcome: &Outcome, signature: &str) -> io::Result<Option<FailureFiles>> {
        // A run that was killed has told no steps. Written steps that had no effect are in their own file already.
        let has_idle_steps = outcome.verdict == Verdict::Vacuous && outcome.answer.failure.is_none();
        if outcome.trace_hash().is_empty() && outcome.answer.failure.is_none() || has_idle_steps {
            return Ok(None);
        }

        let plan = self.scenario().with_plan(&plan_of(outcome))?;
        let mut files = vec![(format!("{signature}.yaml"), plan.text()?)];
        files.extend(self.describe(outcome, signature));

        // Only the failure that has led to a silence tells its causes apart.
        let variant = match &input.small {
            Some(Small::Failure(failure)) if signature.ends_with(&SILENT.replace(' ', "-")) => {
                format!("{} after {}", plan.name, failure.name)
            }
            _ => plan.name.clone(),
        };

        Ok(Some(FailureFiles {
            scenario: plan.name,
            variant,
            steps: outcome.answer.planned().len(),
            files,
            has_timeline: ![Verdict::OverBudget, Verdict::Nondeterministic].contains(&outcome.verdict),
        }))
    }

    fn has_private_plan(&self, _: &Input) -> bool {
        self.scenario().is_private
    }

    fn replay(&self, plan: &Path, timeline: &Path) -> Option<Run<Outcome>> {
        let (system, input, outputs) = self.replay_of(plan, timeline)?;
        Some(system.run_alone(&input, &outputs))
    }

    fn confirm(&self, plan: &Path, timeline: &Path) -> Option<Ending> {
        let (system, input, outputs) = self.replay_of(plan, timeline)?;
        Some(judged(system.pool.carry_out(system.order(&input), Some(&outputs), &Surroundings::default())).ending)
    }

    fn describe(&self, outcome: &Outcome, name: &str) -> Vec<File> {
        let scenario = &self.scenario().name;
        let path = format!("{name}.yaml");
        let command = format!("{} run {}", shell_word(&Readme::program(&self.program)), shell_word(&path));

        let readme = Readme {
            command: &command,
            scenario,
            seed: Seed(outcome.seed),
            verdict: &outcome.verdict.to_string(),
            problems: std::slice::from_ref(&outcome.message),
        };
        vec![
            ("outcome.json".into(), format!("{:#}", outcome.json(scenario, &path, &command))),
            ("report.txt".into(), format!("{}reproduce: {command}\n", outcome.text(scenario, Verbosity::Full))),
            ("README.md".into(), readme.text()),
        ]
    }

    fn run_plan(&self, plan: &Value) -> Option<Run<Outcome>> {
        let steps = Vec::<Planned>::deserialize(&plan["steps"]).ok()?;
        let [_, after_boot] = self.scenario().split(&steps);
        let run_keys = self.scenario().run_keys_of(plan).ok()?;
        if after_boot.iter().map(Planned::wait).sum::<Duration>() > run_keys.lasting.0 {
            return None;
        }

        let mut own = self.pool.order(plan["seed"].as_u64()?);
        own.run_keys = run_keys;
        own.tests.choice = Choice::of(tests_of_plan(plan).ok()?);

        let order = Order { steps: Some(steps), must_act: MustAct::Nothing, recorded: None, has_storm: false, ..own };
        Some(judged(self.pool.carry_out(order, None, &Surroundings::default())))
    }

    /// Nobody knows what a command undoes or prepares, so every written command stays at its time.
    fn may_shrink_to(&self, plan: &Value) -> bool {
        let written = timed_commands(&self.scenario().all_steps().unwrap_or_default());
        Vec::<Planned>::deserialize(&plan["steps"]).is_ok_and(|steps| {
            let kept = timed_commands(&steps);
            written.iter().all(|command| kept.contains(command))
        })
    }

    fn save_plan(&self, plan: &Value, outcome: Option<&Outcome>, path: &Path) -> io::Result<()> {
        // A smaller plan has cuts of its own.
        let own = outcome.map(Self::plan);
        files::write(path, &self.scenario().with_plan(own.as_ref().unwrap_or(plan))?.text()?)
    }

    fn step(&self, plan: &Value, index: usize, outcome: &Outcome) -> (String, Duration) {
        let line = Planned::deserialize(&plan["steps"][index]).map(|step| step.line()).unwrap_or_default();
        (line, outcome.answer.times.get(index).copied().unwrap_or_default())
    }
}
