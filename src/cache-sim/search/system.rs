//! The cache as a system under test of the driver. Each run is this program again, in a child process.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use stormglass_planted::Bugs;

use super::children::{self, Trial};
use super::moved::saved_as;
use super::results::{FailOn, Logged};
use super::shrink::PASSES;
use super::warm::Warm;
use super::{canary, private_files, program, source};
use crate::base::{Seed, SimTime, visible_line};
use crate::deployment::kubernetes::quoted_error;
use crate::driver::{
    Difference, Ending, Failure, FailureFiles, File, Fingerprint, Finished, Input, Lead, Replayed, Run, Start,
    SystemUnderTest,
};
use crate::erased;
use crate::harness::search::child::{MEMORY_LIMIT, Surroundings};
use crate::harness::search::files;
use crate::harness::search::probe::Feedback;
use crate::harness::search::shrink::Pass;
use crate::oracle::{Verdict, Violation};
use crate::outcome::record::Record;
use crate::outcome::signature::{KNOWN, cause, signature, variant};
use crate::outcome::totals::Sum;
use crate::outcome::{Outcome, Phase};
use crate::report::failure;
use crate::runner::upstream::Judged;
use crate::scenario::{ExpectedVerdict, Scenario, Step, load, text};
use crate::storm;
use crate::world::engine::EngineKind;

/// Scenarios of the cache, and how they are run.
pub struct Cache {
    pub scenarios: Vec<Scenario>,
    pub engine: EngineKind,
    /// Bugs that the command line plants in every run.
    pub plant: Option<Bugs>,
    pub fail_on: Option<FailOn>,
    /// The file of `--known`. The scenarios have its signatures already.
    pub known: Option<PathBuf>,
    /// The wall-clock limit of one run.
    pub timeout: Duration,
    /// The bytes of memory that one run may take.
    pub memory: Option<u64>,
    /// The booted clusters of real Alluxio.
    pub warm: Warm,
}

impl Cache {
    /// For runs that nobody watches, on our own engine.
    pub fn new(scenarios: Vec<Scenario>, timeout: Duration) -> Self {
        Self {
            scenarios,
            engine: EngineKind::Glass,
            plant: None,
            fail_on: None,
            known: None,
            timeout,
            memory: Some(MEMORY_LIMIT),
            warm: Warm::default(),
        }
    }

    /// The plan that `seed`, or else the scenario's own seed, makes of a scenario.
    pub fn of_plan(scenario: Scenario, seed: Option<Seed>, timeout: Duration) -> Result<Self, String> {
        let seed = seed.or(scenario.spec.seed).unwrap_or_default();

        let mut plan = storm::plan(&scenario, seed).map_err(|why| why.to_string())?.unwrap_or(scenario);
        plan.pin_seed(seed);
        Ok(Self::new(vec![plan], timeout))
    }

    /// Runs that plan. It is an error if the plan does not fail.
    pub fn failure(&self) -> Result<(Failure<'_, Self>, Outcome), String> {
        let Scenario { path, spec, .. } = self.plan();
        let whole = self.plan().value_with(spec);

        let run = self.run_plan(&whole).ok_or_else(|| format!("cannot write a temporary copy of {path}"))?;
        match Failure::new(self, whole, &run.ending) {
            Some(failure) => Ok((failure, run.outcome)),
            None => {
                Err(format!("{path} ends as it declares with seed {}: there is no failure in it", run.outcome.seed))
            }
        }
    }

    fn plan(&self) -> &Scenario {
        &self.scenarios[0]
    }

    /// Reads a plan file, to run on what this system runs on.
    pub fn load(&self, plan: &Path) -> Option<Scenario> {
        load::load_for(&plan.to_string_lossy(), &source::read, self.plan().upstream.as_deref()).ok()
    }

    /// Runs a plan file of an earlier hunt, to see whether its failure is fixed.
    pub fn replay_earlier(&self, path: &Path) -> Replayed {
        let Some(plan) = self.load(path) else { return Replayed::Unjudged("its plan cannot be read".into()) };

        let known = self.known.iter().map(|file| format!("--known={}", files::absolute(&file.to_string_lossy())));
        let outcome = FailOn::apply(self.fail_on, self.run_file(&plan, known.collect()));
        if outcome.verdict == Verdict::Vacuous {
            return Replayed::Unjudged("the run of its plan is vacuous now".into());
        }

        let known_bug = || outcome.counters.keys().find_map(|name| name.strip_prefix(KNOWN));
        match signature(&outcome) {
            Some(signature) => Replayed::Failed { signature, verdict: Some(outcome.verdict) },
            None if let Some(bug) = known_bug() => Replayed::Failed { signature: bug.into(), verdict: None },
            None if outcome.verdict == Verdict::Pass => Replayed::Passed,
            None => Replayed::Unjudged(format!("its plan now ends as it declares, in: {}", outcome.verdict)),
        }
    }

    fn planted(&self, input: &Input) -> Option<Bugs> {
        if input.is_canary { Some(canary::BUG.into()) } else { self.plant }
    }

    /// A variant of the plan as the file `path` has it, if it is a valid scenario.
    fn variant_at(&self, variant: &Value, path: &Path) -> Option<Scenario> {
        let plan = self.plan();
        let scenario =
            load::parse_for(&plan.path, text::text(variant), &source::read, plan.upstream.as_deref()).ok()?;

        let spec = saved_as(&scenario.spec, &plan.path, path);
        Some(Scenario { path: path.to_string_lossy().into_owned(), spec, ..scenario })
    }

    /// Runs a scenario that names its seed.
    fn run_file(&self, plan: &Scenario, more: Vec<String>) -> Outcome {
        let trial = Trial { scenario: plan, engine: EngineKind::Glass, seed: plan.spec.seed.unwrap_or_default() };
        children::run_unwatched(&trial, more, self.timeout)
    }
}

/// What a summary says first about a failed run.
fn lead_of(outcome: &Outcome) -> Lead {
    let place = outcome.violations.iter().position(|found| found.verdict() == outcome.verdict).unwrap_or(0);
    let at = outcome.violation_times.get(place).copied().unwrap_or(outcome.ended);

    let acted = outcome.faults.iter().filter(|effect| effect.effects > 0 && effect.at <= at);
    let faults = Vec::from_iter(acted.map(|effect| (effect.at, effect.fault.clone())));

    let mut lines = Vec::from_iter(outcome.violations.get(place).map(ToString::to_string));
    lines.extend(outcome.coverage.losses.first().filter(|_| lines.is_empty()).map(ToString::to_string));
    lines.extend(quoted_error(outcome).filter(|error| !lines.contains(error)));

    let service = format!("the cache of {}, seed {}", outcome.scenario, outcome.seed);
    Lead::new(vec![service], &faults, outcome.faults.len()).saying(&lines.join("\n"))
}

/// What an outcome means to the driver.
pub fn judged(outcome: Outcome, feedback: Option<Feedback>) -> Run<Outcome> {
    let ending = match signature(&outcome).zip(cause(&outcome)) {
        Some((signature, cause)) => Ending::Failed { signature, cause },
        None => Ending::Passed,
    };

    let fingerprint = (outcome.events > 0).then(|| {
        let mut result = json!(outcome);
        // That is how the file was named, which depends on the working directory.
        result["path"] = Value::Null;
        Fingerprint { trace_hash: outcome.trace_hash.to_string(), result }
    });
    Run { ending, fingerprint, feedback, survey: None, outcome }
}

impl SystemUnderTest for Cache {
    type Outcome = Outcome;
    type Record = Logged;

    fn run(&self, input: &Input, start: &Start) -> Run<Outcome> {
        let scenario = &self.scenarios[input.scenario];
        let may_share_boot = !start.is_fresh && !start.is_elsewhere && start.trace.is_none();
        if scenario.upstream.is_some() && self.engine == EngineKind::Glass && (may_share_boot || input.is_canary) {
            let Judged { outcome, feedback, survey } = self.warm.run(scenario, input, self.timeout);
            return Run { survey, ..judged(FailOn::apply(self.fail_on, outcome), feedback) };
        }

        let mut more = Vec::new();
        if let Some(bugs) = self.planted(input) {
            more.push(format!("--plant={bugs}"));
        }
        if let Some(file) = &self.known {
            more.push(format!("--known={}", files::absolute(&file.to_string_lossy())));
        }
        if let Some(variation) = &input.variation {
            more.push(format!("--variation={}", json!(variation)));
        }

        let trial = Trial { scenario, engine: self.engine, seed: input.seed };
        let around = Surroundings { memory: self.memory, ..start.surroundings() };
        if let Some(small) = &input.small {
            more.push(format!("--variation={}", json!(small)));
            let (outcome, survey) =
                children::run_with_second_line(&trial, more, start.trace.as_deref(), &around, self.timeout);
            return Run { survey, ..judged(FailOn::apply(self.fail_on, outcome), None) };
        }

        let (outcome, feedback) = children::run(&trial, more, start.trace.as_deref(), &around, self.timeout);
        judged(FailOn::apply(self.fail_on, outcome), feedback)
    }

    fn has_failed_boot(&self, input: &Input) -> bool {
        self.warm.has_failed_boot(&self.scenarios[input.scenario], input)
    }

    fn turns(&self, storms: usize) -> Vec<usize> {
        super::turns::order(&self.scenarios[..storms])
    }

    fn can_vary(&self, scenario: usize) -> bool {
        storm::can_vary(&self.scenarios[scenario])
    }

    fn nondeterministic(&self, first: Outcome, difference: Difference) -> Run<Outcome> {
        let text = Some(difference.text());
        let violation =
            Violation::TraceDiffers { seed: first.seed.0, hashes: difference.hashes.into(), difference: text };

        let outcome = Outcome {
            verdict: Verdict::Nondeterministic,
            violations: vec![violation],
            violation_counts: Vec::new(),
            violation_times: Vec::new(),
            ..first
        };
        judged(outcome, None)
    }

    fn record(&self, finished: &Finished<Outcome>) -> Logged {
        let Finished { input, run, .. } = finished;
        let scenario = &self.scenarios[input.scenario];
        let minimum = scenario.spec.storm.as_ref().map(|storm| storm.coverage).filter(|_| input.small.is_none());

        Logged {
            record: Record::of(&scenario.path, &run.outcome, input.is_canary),
            coverage: Some(Sum::of(&run.outcome, minimum.unwrap_or_default())),
            variation: input.branches().to_vec(),
            small: input.small.clone(),
            lead: run.ending.signature().map(|_| lead_of(&run.outcome)),
            named: if input.small.is_none() { scenario.named_kinds().to_vec() } else { Vec::new() },
            new: finished.new.clone(),
        }
    }

    fn failure_files(&self, input: &Input, outcome: &Outcome, signature: &str) -> io::Result<Option<FailureFiles>> {
        let mut scenario = self.scenarios[input.scenario].clone();
        scenario.plant(self.plant);

        // Before the verdict changes: a variation needs the one that the run had.
        let drawn = match &input.small {
            Some(small) => storm::small_plan(&scenario, input.seed, small).ok(),
            None => storm::varied(&scenario, input.seed, input.branches()).ok().flatten(),
        };
        let mut plan = drawn.unwrap_or(scenario);
        plan.pin_seed(input.seed);

        // A file with a planted bug loads only if it expects a violation.
        if self.plant.is_some()
            && !matches!(plan.spec.verdict, ExpectedVerdict::ByBudget | ExpectedVerdict::Violation(_))
        {
            plan.spec.verdict = match outcome.violations.first() {
                Some(found) => ExpectedVerdict::Violation(vec![found.name().into()]),
                None => ExpectedVerdict::ByBudget,
            };
        }

        private_files::refer_to_them(&mut plan);

        let mut described = outcome.clone();
        if input.variation_text().is_some() {
            described.path = format!("{signature}.yaml");
            described.notes.push("this is a variation of the seed's storm: only the plan file reproduces it".into());
        }

        Ok(Some(FailureFiles {
            scenario: outcome.path.clone(),
            variant: variant(outcome),
            steps: plan.spec.steps.len(),
            files: failure::files(signature, &plan, &described, &program()),
            has_timeline: true,
        }))
    }

    fn has_private_plan(&self, input: &Input) -> bool {
        private_files::has_any(&self.scenarios[input.scenario])
    }

    fn replay(&self, plan: &Path, timeline: &Path) -> Option<Run<Outcome>> {
        let outcome = self.run_file(&self.load(plan)?, vec![format!("--report={}", timeline.display())]);
        Some(judged(FailOn::apply(self.fail_on, outcome), None))
    }

    fn describe(&self, outcome: &Outcome, name: &str) -> Vec<File> {
        failure::reports(name, outcome, &program()).into()
    }

    fn run_plan(&self, plan: &Value) -> Option<Run<Outcome>> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let path = files::scratch(&format!("{}.yaml", COUNT.fetch_add(1, Ordering::Relaxed)));
        let scenario = self.variant_at(plan, &path)?;
        if !super::undoing::is_balanced(&self.plan().spec.steps, &scenario.spec.steps) {
            return None;
        }

        // The folder is shared with other users, and a plan has its credentials.
        files::remove(&path);
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).ok()?;
        file.write_all(scenario.text_with(&scenario.spec).as_bytes()).ok()?;

        let outcome = match scenario.upstream {
            Some(_) => {
                self.warm.run(&scenario, &Input::new(0, scenario.spec.seed.unwrap_or_default()), self.timeout).outcome
            }
            None => self.run_file(&scenario, Vec::new()),
        };
        files::remove(&path);

        // Data loss can be shrunk and explained even where `by_budget` accepts it.
        Some(judged(FailOn::apply(Some(FailOn::DataLoss), outcome), None))
    }

    fn save_plan(&self, plan: &Value, _: Option<&Outcome>, path: &Path) -> io::Result<()> {
        let scenario =
            self.variant_at(plan, path).ok_or_else(|| io::Error::other("the plan is not a valid scenario"))?;
        files::write(path, &scenario.text_with(&scenario.spec))
    }

    fn step(&self, plan: &Value, index: usize, outcome: &Outcome) -> (String, Duration) {
        let steps: Vec<Step> = erased::from_value(&plan["steps"]).unwrap_or_default();
        let Some(step) = steps.get(index) else { return Default::default() };

        let text = visible_line(&step.to_string()).into_owned();
        let at = match outcome.faults.iter().find(|fault| fault.fault == text) {
            Some(fault) => fault.at,
            None => after_waits(&steps[..index], outcome),
        };
        (text, at.elapsed())
    }

    fn passes(&self) -> &[Pass] {
        &PASSES
    }
}

/// When the step after these came, if only their waits took time.
fn after_waits(steps: &[Step], outcome: &Outcome) -> SimTime {
    let safety = outcome.phases.iter().find(|phase| phase.phase == Phase::Safety);

    let mut at = safety.map_or(SimTime::ZERO, |phase| phase.from);
    for step in steps {
        if let Step::Wait(span) = step {
            at += span.0;
        }
    }
    at
}
