//! One run in this process: its thread, its log, its report, and the answer to the parent process.

use std::any::{Any, type_name_of_val};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::thread::{Builder, scope};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::cause;
use super::env::{self, ANSWER, REPORT, TRACE, VARIATION};
use crate::base::{Seed, SimTime, visible_line};
use crate::harness::report::page::{Summary, Violation, page};
use crate::harness::report::timeline::Timeline;
use crate::harness::search::files;
use crate::harness::search::probe::{Feedback, Probe};
use crate::markers;
use crate::rt::interpose;
use crate::rt::log::{Targets, WorldLog};
use crate::sim::planned::Planned;
use crate::sim::tally::StormTally;
use crate::sim::tell::{answer, fail, mistake, say};
use crate::sim::{Ending, Sim, TEST};
use crate::trace::written::Both;
use crate::trace::{Event, Kind, Recorder};
use crate::world::engine::{EngineKind, Plan};

/// Futures of whole services are deep.
const STACK: usize = 64 << 20;

/// What to run.
pub(super) struct Request {
    pub test: String,
    pub seed: u64,
    /// In place of the seed's storms.
    pub steps: Option<Vec<Planned>>,
    /// The command that does the same.
    pub command: String,
}

/// What a child process tells its parent.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Answer {
    pub trace_hash: String,
    /// For each kind of the test's own faults: how often it was injected, and how often it had an effect.
    pub acted: BTreeMap<String, (u64, u64)>,
    pub reached: BTreeMap<String, u64>,
    /// The steps of its storms, and their times.
    pub steps: Vec<Planned>,
    pub times: Vec<Duration>,
    pub storms: StormTally,
    /// When it failed, and the message.
    pub failure: Option<(SimTime, String)>,
    /// The signature of that failure.
    pub signature: Option<String>,
    pub warnings: BTreeSet<String>,
    pub feedback: Option<Feedback>,
}

type Panic = Box<dyn Any + Send>;

pub(super) fn run<E: Ending>(request: &Request, timeout: Duration, test: &(impl Fn(&Sim) -> E + Sync)) {
    let is_child = env::text(ANSWER).is_some();
    if is_child {
        env::exit_after(timeout.saturating_mul(2));
    }
    // A new thread: its hash keys and other thread-local randomness follow from the seed.
    let thread = Builder::new().name(env::thread_name().unwrap_or_default()).stack_size(STACK);
    let ended = scope(|scope| match thread.spawn_scoped(scope, || simulate(request, test)) {
        Ok(thread) => thread.join(),
        Err(error) => fail(&format!("cannot start the simulation's thread: {error}")),
    });
    let (result, panic) = ended.unwrap_or_else(|panic| resume_unwind(panic));
    if is_child {
        answer(&format!("{ANSWER} {}", serde_json::json!(result)));
    } else {
        result.warnings.iter().for_each(|warning| say(&format!("warning: {warning}")));
    }
    if let Some(panic) = panic {
        resume_unwind(panic);
    }
}

#[expect(clippy::disallowed_types, reason = "its keys are to come from the seed")]
fn simulate<E: Ending>(request: &Request, test: impl Fn(&Sim) -> E) -> (Answer, Option<Panic>) {
    let (seed, report) = (Seed(request.seed), env::text(REPORT));
    cause::watch();
    interpose::begin(seed);
    let timeline = Timeline::default();
    let trace: Option<Box<dyn Write>> = match (env::text(TRACE).map(|path| env::create(&path)), report.is_some()) {
        (Some(file), true) => Some(Box::new(Both(file, timeline.trace()))),
        (None, true) => Some(timeline.trace()),
        (file, false) => file,
    };
    let variation = env::text(VARIATION)
        .map(|text| serde_json::from_str(&text).unwrap_or_else(|error| mistake(&format!("{VARIATION}: {error}"))));
    let probe = variation.is_some().then(Probe::default);
    let trace = Recorder::new(trace).tapped(probe.as_ref().map(Probe::tap));
    let mut sim = match Sim::new(EngineKind::Glass, Plan { seed, trace, ..Plan::default() }) {
        Ok(sim) => sim,
        Err(error) => fail(&error.to_string()),
    };
    (sim.timeline, sim.alone) = (timeline, true);
    sim.storms.borrow_mut().replay.clone_from(&request.steps);
    sim.storms.borrow_mut().variation = variation.unwrap_or_default();
    sim.storms.borrow_mut().probe = probe;
    markers::with(|notes| notes.operations = report.is_some().then(Vec::new));
    let _log = WorldLog::hear(heard(type_name_of_val(&test)));
    show(&sim);
    // The first hash map of a thread asks for random keys: here the world answers.
    sim.run(async { std::hint::black_box(std::hash::RandomState::new()) });
    let ended = catch_unwind(AssertUnwindSafe(|| {
        if let Some(error) = test(&sim).error() {
            fail(&error);
        }
        sim.finish()
    }));
    let (world, storms) = (&sim.lab().world, sim.storms.take());
    let notes = markers::with(std::mem::take).unwrap_or_default();
    let mut result = Answer {
        trace_hash: world.digest().to_string(),
        reached: notes.reached.iter().map(|(name, (_, count))| ((*name).to_owned(), *count)).collect(),
        feedback: storms.probe.map(|probe| {
            notes.reached.iter().for_each(|(name, (at, count))| probe.marker(*at, name, *count));
            probe.finish(world.events())
        }),
        steps: storms.steps,
        times: storms.times,
        storms: storms.tally,
        warnings: sim.reporter.take_warnings(),
        ..Answer::default()
    };
    match &ended {
        Ok(acted) => result.acted = acted.iter().map(|(kind, counts)| ((*kind).to_owned(), *counts)).collect(),
        Err(panic) => {
            let at = sim.failed_at.get().or(notes.contradiction).unwrap_or(sim.lab().now());
            let message = message(&**panic);
            result.signature = Some(cause::signature(&sim, at, &message));
            result.failure = Some((at, message));
        }
    }
    if let Err(error) = world.finish_trace() {
        mistake(&format!("cannot write the trace: {error}"));
    }
    if let Some(path) = report {
        write_report(&path, &sim, request, &result, notes.operations.unwrap_or_default());
    }
    (result, ended.err())
}

fn message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(ToString::to_string);
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic without a message".into())
}

fn write_report(path: &str, sim: &Sim, request: &Request, result: &Answer, operations: Vec<markers::Shown>) {
    let mut evidence = Vec::new();
    for (number, operation) in operations.into_iter().enumerate() {
        let lane = operation.host.map_or_else(|| TEST.into(), |host| sim.lab().world.host_name(host));
        let asker = format!("client {} operation {number}", operation.client);
        evidence.extend(operation.evidence.then(|| asker.clone()));
        let answer = operation.answer.as_ref().map(|(at, answer)| (*at, answer.as_str()));
        sim.timeline.operation(&lane, asker, (operation.call.0, &operation.call.1), answer);
    }
    let summary = Summary {
        scenario: request.test.clone(),
        seed: request.seed.to_string(),
        verdict: if result.failure.is_some() { "failed" } else { "passed" }.into(),
        as_declared: result.failure.is_none(),
        trace: result.trace_hash.clone(),
        again: request.command.clone(),
        ended: sim.lab().now(),
        violations: result.failure.iter().map(|(at, message)| Violation::new(Some(*at), "failure", message)).collect(),
        evidence,
    };
    if let Err(error) = files::write(Path::new(path), &page(sim.timeline.clone(), &summary)) {
        mistake(&format!("cannot write {path}: {error}"));
    }
}

/// The log filter: warnings, and `info` of the package under test and of the test, whose type `of` names.
fn heard(of: &str) -> Targets {
    let package = env::text("CARGO_PKG_NAME").map(|name| name.replace('-', "_"));
    let own = package.as_deref().into_iter().chain(of.split("::").next());
    let own: String = own.map(|name| format!(",{name}=info")).collect();
    let text = env::text("STORMGLASS_LOG").unwrap_or_else(|| format!("warn{own}"));
    let bad = |error| fail(&format!("STORMGLASS_LOG={text}: {error}; use a list such as info,my_crate=debug"));
    text.parse().unwrap_or_else(bad)
}

/// Prints the log as it comes.
fn show(sim: &Sim) {
    let names = sim.names();
    let show = move |event: &Event| {
        let names = names.borrow();
        let host = event.host.and_then(|host| names.get(host.0 as usize)).map_or("", String::as_str);
        cause::observe(host, &event.kind);
        let text = match &event.kind {
            Kind::Boot(_, name) if name == TEST => return,
            Kind::Boot(_, name) => format!("starts {name}"),
            Kind::Log { level, target, message } => format!("{level} {target}: {}", visible_line(message)),
            Kind::Harness { what, text } => format!("{what} {}", visible_line(text)),
            _ => return,
        };
        say(&format!("{:>10.6} {host:<8} {text}", event.at.elapsed().as_secs_f64()));
    };
    sim.lab().world.listen(Box::new(show));
}
