//! One simulation with its trace, log and report, and what came of it. Tests use it, and so do scenarios of executables.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::{HostId, Seed, SimTime, visible_line};
use crate::harness::report::page::{FAILURE, Summary, Violation, page_with_notes};
use crate::harness::report::timeline::Timeline;
use crate::harness::search::probe::{Feedback, Probe};
use crate::harness::sites::{Survey, Surveyor};
use crate::harness::variation::Branch;
use crate::markers;
use crate::rt::backend::world_now;
use crate::rt::interpose;
use crate::sim::course::StepResult;
use crate::sim::covered::Covered;
use crate::sim::enumerated::Enumerated;
use crate::sim::failure::{Failure, FailureKind, take_void};
use crate::sim::gaps::Gaps;
pub use crate::sim::machine::Machine;
use crate::sim::staging::COMMAND;
use crate::sim::step::{Needs, Planned, Targets};
pub use crate::sim::tally::StormTally;
pub use crate::sim::tell::MISTAKE;
use crate::sim::tell::{fail, mistake};
use crate::sim::trail::Trail;
use crate::sim::{Sim, TEST, signature};
use crate::summary::Lead;
use crate::trace::written::Both;
use crate::trace::{Event, Kind, Recorder, Tap};
use crate::world::engine::{EngineKind, Plan};

/// A run starts again for so many cuts at most.
pub const MOST_CUTS: usize = 32;

/// What came of a run.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names say it")]
pub struct Answer {
    pub trace_hash: String,
    pub ended: SimTime,
    /// For each kind of the test's own faults: how often it was injected, and how often it had an effect.
    pub acted: BTreeMap<String, (u64, u64)>,
    pub reached: BTreeMap<String, u64>,
    pub declared: BTreeSet<String>,
    /// The steps of its storms, and their times.
    pub(super) steps: Vec<Planned>,
    pub times: Vec<Duration>,
    pub storms: StormTally,
    /// When it failed, and the message.
    pub failure: Option<(SimTime, String)>,
    /// The signature of that failure.
    pub signature: Option<String>,
    /// The way from the faults to that failure, or to a loss that fails nothing, in sentences.
    #[serde(default)]
    pub account: Vec<String>,
    pub warnings: BTreeSet<String>,
    pub counts: BTreeMap<String, u64>,
    pub machine: Machine,
    pub cuts: Vec<u64>,
    /// With one, the run shows nothing, and must start again with that cut too.
    pub needed_cut: Option<u64>,
    pub(super) feedback: Option<Feedback>,
    #[serde(default)]
    pub(super) survey: Option<Survey>,
    #[serde(default)]
    pub(super) kind: Option<FailureKind>,
    #[serde(default)]
    pub(super) known: BTreeMap<String, u64>,
    #[serde(default)]
    pub(super) results: Vec<StepResult>,
    #[serde(default)]
    pub(super) covered: Covered,
    #[serde(default)]
    pub(super) gaps: Gaps,
    #[serde(default)]
    pub(super) has_used_posix: bool,
    #[serde(default)]
    pub(super) named_kinds: BTreeSet<String>,
    /// It has no message yet.
    #[serde(default)]
    pub(super) lead: Lead,
    /// For its HTML report.
    #[serde(skip)]
    pub(super) notes: Vec<String>,
    /// For its HTML report: the data loss that is its verdict.
    #[serde(skip)]
    pub loss: Option<String>,
}

impl Answer {
    /// The steps of its storms, as a plan has them.
    pub fn steps(&self) -> Vec<Value> {
        self.steps.iter().cloned().map(Value::from).collect()
    }
}

/// The line of a plan's step, and the hosts that it names.
///
/// # Errors
/// Why it is no step.
pub fn read_step(step: &Value) -> Result<(String, Vec<String>), String> {
    let step = Planned::try_from(step.clone())?;
    if step.act().is_some_and(|act| act.kind.needs == Needs::Cluster && act.kind.targets != Targets::Nothing) {
        return Err("it needs Kubernetes".into());
    }
    Ok((step.line(), step.names()))
}

/// The payload of a panic.
pub type Panic = Box<dyn Any + Send>;

/// Needs a new thread, whose hash keys and other thread-local randomness then follow from the seed.
pub struct Session {
    /// The simulation.
    pub sim: Sim,
    acted: BTreeMap<&'static str, (u64, u64)>,
    operations: Vec<markers::Shown>,
}

impl Session {
    /// `show` gets each line of the log.
    pub fn new(seed: Seed, trace: Option<Box<dyn Write>>, report: bool, show: impl Fn(String) + 'static) -> Self {
        Self::varied(seed, trace, report, None, false, show)
    }

    #[expect(clippy::disallowed_types, reason = "its keys are to come from the seed")]
    pub(super) fn varied(
        seed: Seed,
        trace: Option<Box<dyn Write>>,
        report: bool,
        variation: Option<Vec<Branch>>,
        surveys: bool,
        show: impl Fn(String) + 'static,
    ) -> Self {
        signature::watch();
        take_void();
        interpose::begin(seed);
        let timeline = Timeline::default();
        let trace: Option<Box<dyn Write>> = match (trace, report) {
            (Some(file), true) => Some(Box::new(Both(file, timeline.trace()))),
            (None, true) => Some(timeline.trace()),
            (file, false) => file,
        };
        let probe = variation.is_some().then(Probe::default);
        let surveyor = surveys.then(Surveyor::default);
        let trail = Trail::default();
        let every_event = tap_of(trail.clone(), surveyor.as_ref().map(Surveyor::tap));
        let trace = Recorder::new(trace).tapped(probe.as_ref().map(Probe::tap)).surveyed(Some(every_event));
        let mut sim = match Sim::new(EngineKind::Glass, Plan { seed, trace, ..Plan::default() }) {
            Ok(sim) => sim,
            Err(error) => fail(&error.to_string()),
        };
        (sim.timeline, sim.alone) = (timeline, true);
        sim.trail = trail.clone();
        sim.lab().disks.listen_to_files(Box::new(move |at, host, file, call| trail.note_call(at, host, file, call)));
        sim.storms.borrow_mut().variation = variation.unwrap_or_default();
        sim.storms.borrow_mut().probe = probe;
        if let Some(surveyor) = surveyor {
            surveyor.attach(sim.lab());
            sim.storms.borrow_mut().enumerated = Some(Enumerated::new(surveyor));
        }
        markers::with(|notes| notes.operations = report.then(Vec::new));
        let show = Rc::new(show);
        listen(&sim, show.clone());
        listen_to_files(&sim, report, show);
        // The first hash map of a thread asks for random keys: here the world answers.
        sim.run(async { std::hint::black_box(std::hash::RandomState::new()) });
        Self { sim, acted: BTreeMap::new(), operations: Vec::new() }
    }

    /// Cuts these spin loops of executables.
    pub fn cut(&self, cuts: &[u64]) {
        self.sim.reporter.add_cuts(cuts);
    }

    /// From now on this seed draws the storms, unless `steps` replace them.
    pub fn reseed(&mut self, seed: Seed, steps: Option<&[Value]>) {
        let read = |step: &Value| Planned::try_from(step.clone()).unwrap_or_else(|why| mistake(&why));
        self.sim.reseed(seed);
        self.sim.storms.borrow_mut().replay = steps.map(|steps| steps.iter().map(read).collect());
    }

    /// Marks the start of a phase in the report.
    pub fn phase(&self, name: &str) {
        self.sim.timeline.phase(self.sim.lab().now(), name.into());
    }

    /// Waits for the clients, and runs the last checks.
    ///
    /// # Errors
    /// How the test failed.
    pub fn finish(&mut self) -> Result<(), Panic> {
        catch_unwind(AssertUnwindSafe(|| self.acted = self.sim.finish()))
    }

    /// Ends the trace. `panic` is how the test failed.
    pub fn conclude(&mut self, panic: Option<&Panic>) -> Answer {
        let sim = &self.sim;
        sim.count_last_effects();

        let world = &sim.lab().world;
        let mut storms = sim.storms.take();
        let survey = sim.take_survey(&mut storms);
        sim.take_own_steps(&mut storms);
        let (notes, (cuts, needed_cut)) = (markers::with(std::mem::take).unwrap_or_default(), sim.reporter.cuts());
        let message = panic.map(|panic| message(&**panic));
        let mut failure = message.as_deref().map(|message| sim.take_failure(message));
        let own_time = failure.as_ref().and_then(|failure| failure.at);
        let at = own_time.or(notes.contradiction).unwrap_or(sim.lab().now());
        if let Some(failure) = &mut failure {
            failure.at = Some(at);
        }

        let services = failure.as_ref().map(Failure::services).unwrap_or_default();
        let shown_at = own_time.or(notes.last_evidence).unwrap_or(at);
        let lead = Lead::new(services, &sim.faults_until(shown_at), storms.steps.len());

        let answer = Answer {
            lead,
            trace_hash: world.digest().to_string(),
            ended: sim.lab().now(),
            acted: self.acted.iter().map(|(kind, counts)| ((*kind).to_owned(), *counts)).collect(),
            reached: notes.reached.iter().map(|(name, (_, count))| ((*name).to_owned(), *count)).collect(),
            declared: super::sweep::markers().into_iter().map(String::from).collect(),
            feedback: storms.probe.map(|probe| {
                notes.reached.iter().for_each(|(name, (at, count))| probe.marker(*at, name, *count));
                probe.finish(world.events())
            }),
            survey,
            steps: storms.steps,
            times: storms.times,
            storms: storms.tally,
            account: sim.account(failure.as_ref(), notes.lost_write.as_ref()),
            signature: failure.as_ref().map(|failure| sim.signatures_of(failure).own),
            kind: take_void().or(failure.map(|failure| failure.kind)),
            known: sim.known.take().seen,
            results: storms.results,
            named_kinds: storms.named_kinds,
            covered: sim.reporter.note_covered(std::mem::take),
            gaps: sim.reporter.gaps(),
            has_used_posix: sim.lab().disks.has_used_posix(),
            failure: message.map(|message| (at, message)),
            warnings: sim.reporter.take_warnings(),
            counts: sim.reporter.counts(),
            machine: sim.reporter.machine(),
            notes: Vec::new(),
            loss: None,
            cuts,
            needed_cut,
        };
        if let Err(error) = world.finish_trace() {
            mistake(&format!("cannot write the trace: {error}"));
        }
        self.operations = notes.operations.unwrap_or_default();
        answer
    }

    /// The HTML report of a run that is concluded. `again` is the command that repeats it.
    pub fn page(&self, answer: &Answer, (name, seed): (&str, u64), verdict: &str, again: &str) -> String {
        let (sim, mut evidence) = (&self.sim, Vec::new());
        for (number, operation) in self.operations.iter().enumerate() {
            let lane = operation.host.map_or_else(|| TEST.into(), |host| sim.lab().world.host_name(host));
            let asker = format!("client {} operation {number}", operation.client);
            evidence.extend(operation.evidence.then(|| asker.clone()));
            let answer = operation.answer.as_ref().map(|(at, answer)| (*at, answer.as_str()));
            sim.timeline.operation(&lane, asker, (operation.call.0, &operation.call.1), answer);
        }

        let failure = answer.failure.as_ref().map(|(at, message)| Violation::new(Some(*at), FAILURE, message));
        let loss = answer.loss.as_ref().map(|loss| Violation::new(None, "loss", loss));
        let summary = Summary {
            scenario: name.into(),
            seed: seed.to_string(),
            verdict: verdict.into(),
            as_declared: failure.is_none() && loss.is_none(),
            trace: answer.trace_hash.clone(),
            again: again.into(),
            ended: answer.ended,
            violations: Vec::from_iter(failure.or(loss)),
            account: answer.account.clone(),
            lost: Vec::new(),
            evidence,
        };
        let warnings = answer.warnings.iter().map(|warning| format!("warning: {warning}"));
        let notes = warnings.chain(answer.notes.iter().cloned()).chain(answer.covered.lines());
        page_with_notes(sim.timeline.clone(), &summary, &Vec::from_iter(notes))
    }
}

fn tap_of(trail: Trail, mut surveyor: Option<Tap>) -> Tap {
    Box::new(move |event, host| {
        trail.note_event(event);
        if let Some(surveyor) = &mut surveyor {
            surveyor(event, host);
        }
    })
}

fn message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(ToString::to_string);
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic without a message".into())
}

fn log_line(at: SimTime, host: &str, text: &str) -> String {
    format!("{:>10.6} {host:<8} {text}", at.elapsed().as_secs_f64())
}

fn listen_to_files(sim: &Sim, has_report: bool, show: Rc<dyn Fn(String)>) {
    let names = sim.names();
    let timeline = has_report.then(|| sim.timeline.clone());

    sim.reporter.listen_to_files(Rc::new(move |host: HostId, path: &str, line: &str| {
        let names = names.borrow();
        let host = names.get(host.0 as usize).map_or("", String::as_str);
        let name = path.rsplit('/').next().unwrap_or(path);
        let text = format!("{name}: {line}");

        if let Some(timeline) = &timeline {
            timeline.log(world_now(), host, "INFO", &text);
        }
        show(log_line(world_now(), host, &format!("FILE {}", visible_line(&text))));
    }));
}

fn listen(sim: &Sim, show: Rc<dyn Fn(String)>) {
    let names = sim.names();
    let roles = sim.roles.clone();
    let listener = move |event: &Event| {
        let names = names.borrow();
        let host = event.host.and_then(|host| names.get(host.0 as usize)).map_or("", String::as_str);
        signature::observe(host, &event.kind);
        roles.observe(event);
        let text = match &event.kind {
            Kind::Boot(_, name) if name == TEST || name == COMMAND => return,
            Kind::Boot(_, name) => format!("starts {name}"),
            Kind::Log { level, target, message } => format!("{level} {target}: {}", visible_line(message)),
            Kind::Harness { what, text } => format!("{what} {}", visible_line(text)),
            _ => return,
        };
        show(log_line(event.at, host, &text));
    };
    sim.lab().world.listen(Box::new(listener));
}
