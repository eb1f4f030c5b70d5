//! Starts one run: draws a storm's plan, builds the world, and hands both to the runner.

use std::io::Write;

use stormglass_cache::imitation;
use stormglass_planted::{points, thresholds};
use tracing_subscriber::filter::LevelFilter;

use super::prompt::Prompt;
use super::survey::{Surveyed, Surveying};
use super::twin::{self, Ending};
use super::{Runner, feedback};
use crate::base::Seed;
use crate::base::SimTime;
use crate::driver::{Small, Survey, Surveyor};
use crate::harness::search::probe::{Feedback, Probe};
use crate::harness::variation::Branch;
use crate::oracle::Violation;
use crate::outcome::progress::{Progress, Silent};
use crate::outcome::{Outcome, redact};
use crate::rt::interpose;
use crate::rt::log::WorldLog;
use crate::scenario::{self, Scenario};
use crate::storm;
use crate::trace::{Recorder, Tap};
use crate::workload::turns::Turn;
use crate::world::engine::{Budget, EngineKind, Plan, Schedule, build};
use crate::world::lab::Lab;

/// How to run a scenario.
#[derive(Default)]
pub struct Options {
    /// Random seed.
    pub seed: Seed,
    /// Simulation engine.
    pub engine: EngineKind,
    /// Destination of the full trace, one event per line.
    pub trace: Option<Box<dyn Write>>,
}

/// Runs a scenario once in this process. Only the first run of a process is guaranteed to be reproducible, because
/// libraries keep state in statics.
pub fn run(scenario: &Scenario, options: Options, progress: &mut dyn Progress) -> Outcome {
    go(scenario, options, progress, Extras::default())
}

/// As [`run`], with a variation of the storm; also gives the feedback for a corpus.
pub fn run_varied(scenario: &Scenario, options: Options, variation: &[Branch]) -> (Outcome, Feedback) {
    let probe = Probe::default();
    let extras = Extras { variation, tap: Some(probe.tap()), ..Extras::default() };
    let outcome = go(scenario, options, &mut feedback::Probing(probe.clone()), extras);
    outcome.reached.iter().for_each(|(name, count)| probe.marker(outcome.ended, name, *count));
    let feedback = probe.finish(outcome.events);
    let length = if storm::can_vary(scenario) { feedback.length } else { std::time::Duration::ZERO };
    (outcome, Feedback { length, ..feedback })
}

/// As [`run`], for a small run of the scenario. A calm run and a try also give their survey.
pub fn run_small(scenario: &Scenario, options: Options, small: &Small) -> (Outcome, Option<Survey>) {
    let seed = options.seed;
    let plan = match storm::small_plan(scenario, seed, small) {
        Ok(plan) => plan,
        Err(why) => {
            return (unrun(scenario, seed, options.engine, format!("the small run has no valid plan: {why}")), None);
        }
    };
    if *small == (Small::Storm {}) {
        return (run(&plan, options, &mut Silent), None);
    }

    let surveyor = Surveyor::default();
    let mut crash_states = 0;
    let extras = Extras {
        surveyor: small.surveys().then_some(&surveyor),
        crash_states: Some(&mut crash_states),
        ..Extras::default()
    };
    let outcome = go(&plan, options, &mut Surveying(surveyor.clone()), extras);

    let survey = Surveyed { scenario, plan: &plan, outcome: &outcome, crash_states }.survey(&surveyor, seed, small);
    (outcome, Some(survey))
}

/// As [`run`], with the steps that `prompt` asks for in place of the scenario's own.
pub fn run_interactively(
    scenario: &Scenario,
    options: Options,
    progress: &mut dyn Progress,
    prompt: &mut dyn Prompt,
) -> Outcome {
    go(scenario, options, progress, Extras { prompt: Some((prompt, None)), ..Extras::default() })
}

/// As [`run`] until `at`, and then with the steps that `prompt` asks for. Such a run has no verdict.
pub fn visit(scenario: &Scenario, options: Options, progress: &mut dyn Progress, prompt: &mut dyn Prompt, at: SimTime) {
    go(scenario, options, progress, Extras { prompt: Some((prompt, Some(at))), ..Extras::default() });
}

/// What only some runs have.
#[derive(Default)]
pub(super) struct Extras<'a> {
    /// It is asked for the steps, from the start or from this time on.
    pub prompt: Option<(&'a mut dyn Prompt, Option<SimTime>)>,
    pub variation: &'a [Branch],
    pub tap: Option<Tap>,
    pub surveyor: Option<&'a Surveyor>,
    /// It gets the number of states that a power loss with a `crash_state` could choose from.
    pub crash_states: Option<&'a mut u8>,
    /// The order of the clients' steps, for a twin.
    pub turns: Option<Vec<Turn>>,
}

fn go(scenario: &Scenario, options: Options, progress: &mut dyn Progress, extras: Extras<'_>) -> Outcome {
    let Options { seed, engine, .. } = options;

    // A storm is a plain scenario from here on.
    let plan = match storm::varied(scenario, seed, extras.variation) {
        Ok(plan) => plan,
        Err(why) => return unrun(scenario, seed, engine, format!("the storm's plan is not a valid scenario: {why}")),
    };
    let plan = plan.as_ref().unwrap_or(scenario);

    // The plan lacks the steps that came from a prompt.
    let is_prompted = extras.prompt.is_some();
    let (mut outcome, ending) = play(plan, options, progress, extras);

    if let Some(ending) = ending.filter(|_| !is_prompted) {
        twin::compare(plan, &mut outcome, ending, |twin, turns| {
            let extras = Extras { turns: Some(turns), ..Extras::default() };
            play(twin, Options { seed, engine, trace: None }, &mut Silent, extras)
        });
    }
    outcome
}

/// Runs a plain scenario in a world of its own. A scenario with `usage.twin` also gives its ending.
pub(super) fn play(
    scenario: &Scenario,
    options: Options,
    progress: &mut dyn Progress,
    extras: Extras<'_>,
) -> (Outcome, Option<Ending>) {
    let Extras { prompt, tap, surveyor, crash_states, turns, .. } = extras;
    let Options { seed, engine, trace } = options;
    let mut progress = redact::Redacted::new(scenario, progress);
    let trace = trace.map(|trace| progress.trace(trace));
    interpose::begin(seed);
    points::begin();
    let _plant = match scenario.bugs().unwrap_or_default().plant() {
        Ok(plant) => plant,
        Err(why) => return (unrun(scenario, seed, engine, why), None),
    };
    let spec = &scenario.spec;
    let _lowered = thresholds::lower(spec.parameters.low_thresholds.iter().map(|low| low.0));
    let _imitation = scenario.imitated().map(imitation::begin);
    let _old_release = spec
        .upgrade
        .map(|upgrade| stormglass_cache::old_release::begin(upgrade.from_protocol, SimTime::ZERO + upgrade.at.0));
    let schedule = match spec.parameters.schedule {
        scenario::params::Schedule::Random => Schedule::Seeded,
        scenario::params::Schedule::Fifo => Schedule::Fifo,
    };
    let budget = Budget {
        events: spec.limits.events,
        trace_bytes: spec.limits.trace.get(),
        polls_at_once: spec.limits.events_per_second,
    };
    let trace = Recorder::new(trace).tapped(tap).surveyed(surveyor.map(Surveyor::tap));
    let world = match build(engine, Plan { seed, schedule, budget, trace }) {
        Ok(world) => world,
        Err(why) => return (unrun(scenario, seed, engine, why.to_string()), None),
    };
    let lab = Lab::of(seed, world);
    let disks = lab.disks.clone();
    if let Some(surveyor) = surveyor {
        surveyor.attach(&lab);
    }
    if spec.filesystem == Some(crate::world::disk::FileSystemKind::Ext4) {
        lab.disks.behave_as_ext4();
    }

    let _log = WorldLog::install(LevelFilter::INFO);
    let mut ending = None;
    let mut runner = Runner::new(scenario, seed, lab, &mut progress);
    if spec.usage.is_some_and(|usage| usage.twin) {
        runner.system.ending = Some(&mut ending);
    }
    if let Some(turns) = turns {
        runner.system.workload.turns().prescribe(turns);
    }
    if let Some((prompt, pause)) = prompt {
        runner.system.prompt = Some(prompt);
        runner.system.pause = pause;
    }

    let outcome = runner.run();
    if let Some(count) = crash_states {
        *count = disks.crash_states();
    }
    (progress.outcome(outcome), ending)
}

/// The outcome of a run that could not begin.
fn unrun(scenario: &Scenario, seed: Seed, engine: EngineKind, why: String) -> Outcome {
    let violations = vec![Violation::NothingChecked { what: why }];
    Outcome { engine, violations, ..Outcome::new(scenario, seed) }
}
