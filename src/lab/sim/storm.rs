//! A test's storms: the harness's generator draws them as a plan, or a plan file gives them.

use std::rc::Rc;
use std::time::Duration;

use super::tell::mistake;
use super::{Sim, TEST};
use crate::base::{Seed, SimTime, Stream};
use crate::harness::fault::Step;
use crate::harness::layers::Patch;
use crate::harness::link::{self, Direction, Latency};
use crate::harness::search::probe::{Probe, host_kind};
use crate::harness::storm::{Generator, with_waits};
use crate::harness::value::{Odds, Span};
use crate::harness::variation::{Branch, Faults, Trigger};

/// A kind of fault that a storm can inject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the functions of the same names tell what they do")]
pub enum Kind {
    Kill,
    PowerLoss,
    Freeze,
    Partition,
    PartitionOneWay,
    Isolate,
    SlowLink,
    LossyLink,
    ResetConnections,
    DiskStall,
}

impl Kind {
    /// All kinds. Storms inject no other faults, such as disk errors or clock offsets; tests inject those explicitly.
    pub const ALL: [Self; 10] = [
        Self::Kill,
        Self::PowerLoss,
        Self::Freeze,
        Self::Partition,
        Self::PartitionOneWay,
        Self::Isolate,
        Self::SlowLink,
        Self::LossyLink,
        Self::ResetConnections,
        Self::DiskStall,
    ];
}

/// How a kind is drawn: from a host with a program, any other host, a number from 1 to 100 and a duration.
type Draw = fn(String, String, u64, Span) -> Step;

/// Each kind with its name for the generator.
const KINDS: [(Kind, &str, Draw); 10] = [
    (Kind::Kill, "kill", |target, _, _, restart_after| Step::Kill { target, restart_after }),
    (Kind::PowerLoss, "power_loss", |target, _, _, restart_after| Step::PowerLoss { target, restart_after }),
    (Kind::Freeze, "freeze", |target, _, _, lasting| Step::Freeze { target, lasting }),
    (Kind::Partition, "partition", |from, to, _, lasting| partition(from, Some(to), Direction::Both, lasting)),
    (Kind::PartitionOneWay, "partition_one_way", |from, to, _, lasting| {
        partition(from, Some(to), Direction::Out, lasting)
    }),
    (Kind::Isolate, "isolate", |from, _, _, lasting| partition(from, None, Direction::Both, lasting)),
    (Kind::SlowLink, "slow_link", |from, to, strength, lasting| Step::Degrade {
        from,
        to,
        latency: Some(Latency::Const(Span::millis(strength * 5))),
        loss: None,
        lasting,
    }),
    (Kind::LossyLink, "lossy_link", |from, to, strength, lasting| Step::Degrade {
        from,
        to,
        latency: None,
        loss: Some(Odds { num: strength.div_ceil(2), den: 100 }),
        lasting,
    }),
    (Kind::ResetConnections, "reset_connections", |from, to, _, _| Step::ResetConnections { from, to }),
    (Kind::DiskStall, "disk_stall", |target, _, _, lasting| Step::DiskStall { target, lasting }),
];

const fn partition(from: String, to: Option<String>, direction: Direction, lasting: Span) -> Step {
    Step::Partition { from, to, direction, lasting }
}

/// The generator's times are made for a storm of so many seconds, and scaled from there.
const NOMINAL: u32 = 120;
/// Small services recover faster than the cache, so their storms are denser.
const DENSITY: u32 = 5;

/// Injects the steps that it knows, and gives the others back.
pub type Injector = Rc<dyn Fn(&Sim, Step) -> Option<Step>>;

/// The storms of a test.
#[derive(Default)]
pub(crate) struct Storms {
    /// The plan to follow in place of the seed's storms.
    pub replay: Option<Vec<Step>>,
    /// The steps of the storms so far.
    pub steps: Vec<Step>,
    /// When each of those steps comes.
    pub times: Vec<Duration>,
    /// Changes the seed's storms.
    pub variation: Vec<Branch>,
    /// In a hunt with a corpus.
    pub probe: Option<Probe>,
    count: u64,
    /// From the start of the first storm to the end of the last: plan time passes then.
    span: Option<(Duration, Duration)>,
}

impl Sim {
    /// Starts a storm: random faults of all kinds on the hosts that run a program. All of them end within `lasts`. This
    /// call does not advance time.
    pub fn storm(&self, lasts: Duration) {
        self.storm_of(&Kind::ALL, lasts);
    }

    /// A storm of these kinds only. Each seed uses a random subset of them.
    pub fn storm_of(&self, kinds: &[Kind], lasts: Duration) {
        let all: Vec<String> = self.hosts.borrow().keys().cloned().collect();
        let hosts: Vec<&String> = all.iter().filter(|name| self.with(name, |host| host.program.is_some())).collect();
        if hosts.is_empty() {
            mistake("a storm needs hosts: call `host` before it");
        }
        let kinds: Vec<&str> =
            KINDS.iter().filter(|(kind, ..)| kinds.contains(kind)).map(|(_, name, _)| *name).collect();
        let draw = |name: &str, rng: &mut Stream, span| {
            let host = *rng.pick(&hosts)?;
            // Clients are cut off too, but not stopped.
            let peers: Vec<&String> = all.iter().filter(|peer| *peer != host && *peer != TEST).collect();
            let peer = rng.pick(&peers).map_or(TEST, |peer| peer);
            let (.., draw) = KINDS.iter().find(|(_, known, _)| *known == name)?;
            let step = draw(host.clone(), peer.to_owned(), rng.range(1..=100), span);
            let on_link = matches!(
                step,
                Step::Partition { to: Some(_), .. } | Step::Degrade { .. } | Step::ResetConnections { .. }
            );
            (!on_link || all.iter().any(|name| name == peer)).then_some(step)
        };
        self.storm_by(&kinds, lasts, DENSITY, draw, Rc::new(|_, step| Some(step)));
    }

    /// A storm whose faults the caller draws and injects.
    #[doc(hidden)]
    pub fn storm_by(
        &self,
        kinds: &[&'static str],
        lasts: Duration,
        density: u32,
        draw: impl Fn(&str, &mut Stream, Span) -> Option<Step>,
        injector: Injector,
    ) {
        let mut storms = self.storms.borrow_mut();
        let seed: Seed = self.seed.fork("storm", storms.count);
        let generator =
            Generator { seed, lasting: lasts, kinds, second: lasts / NOMINAL, density, stretch: 1, brief: false };
        let (first, until) = storms.span.unwrap_or((self.now(), self.now()));
        let (drawn, end) =
            (plan(generator, &Drawing(draw), &storms.variation, self.now() - first), until.max(self.now() + lasts));
        storms.span = Some((first, end));
        if let Some(probe) = &storms.probe {
            probe.wait(SimTime::ZERO + until, end - until);
            probe.calm(SimTime::ZERO + end);
        }
        let steps = match &storms.replay {
            None => drawn,
            Some(plan) => {
                let mut each = plan.split(|step| *step == Step::NextStorm {});
                each.nth(storms.count as usize).unwrap_or_default().to_vec()
            }
        };
        let (first, mut at) = (storms.count == 0, Duration::ZERO);
        storms.count += 1;
        for mut step in (!first).then_some(Step::NextStorm {}).into_iter().chain(steps) {
            // A plan that was shrunk or edited must end with the storm too: the test relies on that.
            let left = Span(lasts.saturating_sub(at));
            step.lasting_mut().into_iter().for_each(|span| *span = left.min(*span));
            storms.times.push(self.now() + at);
            storms.steps.push(step.clone());
            match step {
                Step::Wait(span) => at += span.0,
                _ if at > lasts => {}
                fault => {
                    let injector = injector.clone();
                    self.after(at, move |sim| {
                        sim.probe(&fault);
                        sim.in_storm.set(true);
                        injector(sim, fault).into_iter().for_each(|fault| sim.inject(fault));
                        sim.in_storm.set(false);
                    });
                }
            }
        }
    }

    /// Tells the probe of a fault that is about to be injected. The abstract state is which kinds of hosts run.
    fn probe(&self, fault: &Step) {
        let Some(probe) = self.storms.borrow().probe.clone() else { return };
        let (names, now): (Vec<String>, _) = (self.hosts.borrow().keys().cloned().collect(), self.lab().now());
        probe.state(
            now,
            names.iter().filter(|name| self.running(name).is_some()).map(|name| host_kind(name).to_owned()),
        );
        let step = serde_json::json!(fault);
        step.as_object().into_iter().flatten().for_each(|(kind, _)| probe.fault(now, kind));
    }

    fn inject(&self, step: Step) {
        // A storm leaves a host alone that is down already.
        let up = |host: &str| self.running(host).is_some();
        let (fault, lasting) = match step {
            Step::Kill { target, restart_after } if up(&target) => (self.kill(&target), restart_after),
            Step::PowerLoss { target, restart_after } if up(&target) => (self.power_loss(&target), restart_after),
            Step::Freeze { target, lasting } if up(&target) => (self.freeze(&target), lasting),
            Step::DiskStall { target, lasting } => (self.disk_stall(&target), lasting),
            Step::Partition { from, to, direction, lasting } => match (to, direction) {
                (None, Direction::Both) => (self.isolate(&from), lasting),
                (None, _) => mistake("a one-way partition needs `to`"),
                (Some(to), Direction::Both) => (self.partition(&from, &to), lasting),
                (Some(to), Direction::Out) => (self.partition_one_way(&from, &to), lasting),
                (Some(to), Direction::In) => (self.partition_one_way(&to, &from), lasting),
            },
            Step::Degrade { from, to, latency, loss, lasting } => {
                let patch = Patch { latency: latency.map(link::latency), loss: loss.map(link::ratio), burst: None };
                (self.ruled("degrade", &from, &to, patch), lasting)
            }
            Step::ResetConnections { from, to } => return self.reset_connections(&from, &to),
            Step::Kill { .. } | Step::PowerLoss { .. } | Step::Freeze { .. } | Step::Wait(_) | Step::NextStorm {} => {
                return;
            }
            on_pods => mistake(&format!("{on_pods:?} needs a storm of a cluster, from the package `stormglass-pods`")),
        };
        fault.lasts(lasting.0);
    }
}

/// Draws a fault of a kind.
struct Drawing<D>(D);

impl<D: Fn(&str, &mut Stream, Span) -> Option<Step>> Faults<Step> for Drawing<D> {
    fn draw(&self, generator: &Generator<'_>) -> Vec<(Duration, Step)> {
        generator.faults(&self.0).into_iter().map(|drawn| (drawn.at, drawn.fault)).collect()
    }

    fn at(&self, trigger: &Trigger, kind: &str, rng: &mut Stream, lasting: Span) -> Option<(Step, bool)> {
        let step = self.0(kind, rng, lasting)?;
        let hits = step.target() == Some(&trigger.host);
        Some((step, hits))
    }
}

/// The steps of a storm that begins at the plan time `before`. Every fault ends within it.
fn plan(generator: Generator<'_>, faults: &impl Faults<Step>, variation: &[Branch], before: Duration) -> Vec<Step> {
    let (calms, mut timed) = (generator.calms(), faults.draw(&generator));
    timed.retain(|(at, _)| !calms.iter().any(|calm| calm.contains(at)));
    // These plans have no triggers: the fault comes at the first whole millisecond after its event.
    let later = |branch: &Branch| Branch { at: Span(branch.at.0 + Duration::from_millis(1)), ..branch.clone() };
    generator.vary(&mut timed, &variation.iter().map(later).collect::<Vec<_>>(), before, faults);
    timed.sort_by_key(|(at, _)| *at);
    for (at, step) in &mut timed {
        let left = Span::millis(generator.lasting.saturating_sub(*at).as_millis() as u64);
        step.lasting_mut().into_iter().for_each(|span| *span = left.min(*span));
    }
    with_waits(timed, Duration::ZERO, Step::Wait)
}
