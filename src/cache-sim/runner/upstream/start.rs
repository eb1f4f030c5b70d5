//! Starts a run on real Alluxio: it boots a cluster, and carries out one order on it, or many orders on its forks.

use std::io::Write;

use stormglass_kernel::lab::__private::Listeners;
use stormglass_kernel::linux::Kernel;

use super::parts::Parts;
use super::settings::Differences;
use super::{Installation, Order, Place, Upstream, live, simulated};
use crate::base::SimTime;
use crate::driver::{Survey, Surveyor};
use crate::harness::search::probe::{Feedback, Probe};
use crate::outcome::Outcome;
use crate::outcome::progress::{Both, Progress, Silent};
use crate::outcome::redact::Redacted;
use crate::runner::Runner;
use crate::runner::feedback::Probing;
use crate::runner::prompt::Prompt;
use crate::runner::survey::{Surveyed, Surveying};
use crate::storm;
use crate::world::engine::EngineKind;

/// Makes copies of a booted simulation. It returns in each copy, with the order of that copy.
pub type ShareBoot<'a> = &'a dyn Fn(&Kernel) -> Order;

/// How an order is carried out.
#[derive(Default)]
pub struct Manner<'a> {
    pub engine: EngineKind,
    pub trace: Option<Box<dyn Write>>,
    /// It is asked for the steps, from the start or from this time on.
    pub prompt: Option<(&'a mut dyn Prompt, Option<SimTime>)>,
    /// With this, each order runs in a fork of the booted cluster, and only those forks return. A boot that fails
    /// returns too.
    pub share_boot: Option<ShareBoot<'a>>,
}

/// What came of a run on real Alluxio.
pub enum Ran {
    Judged(Box<Judged>),
    /// A spin loop must be cut. The run shows nothing, and has to start again with these cuts.
    NeedsCuts(Vec<u64>),
}

pub struct Judged {
    pub outcome: Outcome,
    /// Of a run with a variation.
    pub feedback: Option<Feedback>,
    /// Of a calm run or a try.
    pub survey: Option<Survey>,
}

/// Runs a scenario that has no [`refusal`](super::refusal), once in a process. A live run needs a network namespace
/// with only loopback.
///
/// # Errors
/// If the JVMs cannot run on this machine, or make a system call that is not simulated.
pub fn run(
    first: &Order,
    installation: &Installation,
    Manner { engine, trace, mut prompt, share_boot }: Manner<'_>,
    progress: &mut dyn Progress,
) -> Result<Ran, String> {
    let scenario = first.plan();
    let parts = Parts::of(scenario, installation, engine)?;
    let mut progress = Redacted::new(scenario, progress);
    let trace = trace.map(|trace| progress.trace(trace));

    // The listeners must hear the boot, before any later order is known.
    let has_later_orders = share_boot.is_some();
    let listeners = Listeners {
        has_report: false,
        gives_feedback: has_later_orders || first.input.variation.is_some(),
        surveys: has_later_orders || first.input.small.is_some(),
    };

    let mut play = |place: &mut dyn Place, clock, pods| {
        let (probe, surveyor) = place.session().map(|session| session.listeners()).unwrap_or_default();
        let mut probing = probe.clone().map_or_else(silent, |probe| Box::new(Probing(probe)));
        let mut surveying = surveyor.clone().map_or_else(silent, |surveyor| Box::new(Surveying(surveyor)));
        let mut listening = Both(&mut *probing, &mut *surveying);
        let mut progress = Both(&mut progress, &mut listening);

        let boot_seed = storm::boot_seed(first.input.seed);
        let mut runner = Runner::upstream((place, clock, pods), (scenario, parts), boot_seed, &mut progress);
        runner.outcome.engine = engine;
        runner.introduce(installation);
        let mut prompt = prompt.take();
        runner.system.pause = prompt.as_ref().and_then(|(_, pause)| *pause);

        let booted = runner.boot();
        let order = share_boot.filter(|_| booted.is_ok()).and_then(|share| runner.share_boot(share)).unwrap_or(first);
        runner.take_order(order);

        let lab = runner.system.place.lab().map(|lab| (lab.world.clone(), lab.disks.clone()));
        let outcome = runner.finish(booted, prompt.as_mut().map(|(prompt, _)| &mut **prompt as &mut dyn Prompt));
        let outcome = Redacted::new(order.plan(), ()).outcome(outcome);

        let events = lab.as_ref().map_or(0, |(world, _)| world.events());
        let crash_states = lab.map_or(0, |(_, disks)| disks.crash_states());
        Judged {
            feedback: probe.and_then(|probe| feedback_of(order, &probe, events)),
            survey: surveyor.and_then(|surveyor| survey_of(order, &surveyor, &outcome, crash_states)),
            outcome,
        }
    };

    match engine {
        EngineKind::Live => Ok(Ran::Judged(Box::new(live::run(scenario, installation, &mut play)?))),
        _ => simulated::run(first, parts, installation, (trace, listeners), &mut play),
    }
}

fn silent() -> Box<dyn Progress> {
    Box::new(Silent)
}

fn feedback_of(order: &Order, probe: &Probe, events: u64) -> Option<Feedback> {
    order.input.variation.as_ref()?;

    let feedback = probe.finish(events);
    let length = if storm::can_vary(&order.scenario) { feedback.length } else { Default::default() };
    Some(Feedback { length, ..feedback })
}

fn survey_of(order: &Order, surveyor: &Surveyor, outcome: &Outcome, crash_states: u8) -> Option<Survey> {
    let surveyed = Surveyed { scenario: &order.scenario, plan: order.plan(), outcome, crash_states };
    Some(surveyed.survey(surveyor, order.input.seed, order.input.small.as_ref()?))
}

impl<'a> Runner<'a, Upstream<'_>> {
    /// Tells the user what is real, and what differs from their cluster.
    fn introduce(&mut self, installation: &Installation) {
        let parts = self.system.parts;
        self.outcome.notes.extend(parts.notes(self.scenario, installation, self.outcome.engine));

        let differences = Differences::of(self.scenario, parts);
        self.progress.on_screen(&differences.screen());

        let table = differences.table();
        let count = table.rows.len();
        self.outcome.notes.push(format!("there are {count} {}; the full report lists them", Differences::TITLE));
        self.outcome.tables.push(table);
    }

    /// Returns in each fork, with the order of that fork. A boot in which a JVM has crashed is not shared, since every
    /// run would end with that crash.
    fn share_boot(&self, share: ShareBoot<'_>) -> Option<&'a Order> {
        let session = self.system.place.session().filter(|_| !self.system.has_crashed())?;
        let kernel = Kernel::of(&session.sim).ok()?;

        // The fork ends with its run.
        Some(Box::leak(Box::new(share(&kernel))))
    }

    /// From now on the order's plan and its seed decide the run.
    fn take_order(&mut self, order: &'a Order) {
        let seed = order.input.seed;
        let own_notes = self.outcome.notes.split_off(self.scenario.notes.len());
        self.scenario = order.plan();
        self.seed = seed;
        self.chance = seed.stream("story", 0);

        let of_boot = std::mem::replace(&mut self.outcome, Outcome::new(self.scenario, seed));
        self.outcome.engine = of_boot.engine;
        self.outcome.phases = of_boot.phases;
        self.outcome.screens = of_boot.screens;
        self.outcome.tables = of_boot.tables;
        self.outcome.notes.extend(own_notes);

        self.system.is_drawn = order.is_drawn();
        self.system.is_canary = order.input.is_canary;
        self.system.clients.reseed(seed);
        if let Some(session) = self.system.place.session() {
            session.cut(&order.cuts);
            session.reseed_disks(seed);
            if let Ok(kernel) = Kernel::of(&session.sim) {
                kernel.reseed(seed);
            }
        }
    }
}
