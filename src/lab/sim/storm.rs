//! A test's storms: the harness's generator draws them as a plan, or a plan file gives them.

use std::rc::Rc;
use std::time::Duration;

use super::planned::Planned;
use super::tally::StormTally;
use super::tell::mistake;
use super::{Sim, TEST};
use crate::base::{Seed, SimTime, Stream};
use crate::harness::fault::Step;
use crate::harness::inject::Placed;
use crate::harness::inject::kinds::{Entry, Hits};
use crate::harness::search::probe::{Probe, host_kind};
use crate::harness::storm::{Generator, with_waits};
use crate::harness::value::Span;
use crate::harness::variation::{Branch, Faults, Trigger};

/// The generator's times are made for a storm of so many seconds, and scaled from there.
const NOMINAL: u32 = 120;
/// The host on which a cluster runs `kubectl`. It has no connection to a pod.
const KUBECTL: &str = "kubectl";

/// Injects the steps that it knows, and gives the others back.
pub type Injector = Rc<dyn Fn(&Sim, Step) -> Option<Step>>;

/// Picks a fault's targets again at injection, if the set of hosts has changed since it was drawn.
type Aim = Rc<dyn Fn(&Sim, &mut Planned, &mut Stream)>;
type Draw<'a> = &'a dyn Fn(&str, &mut Stream, Span) -> Option<Planned>;

pub(super) struct Storm<'a> {
    pub kinds: &'a [&'static str],
    pub lasts: Duration,
    pub density: u32,
    pub draw: Draw<'a>,
    pub aim: Aim,
    pub injector: Injector,
    /// Whether it hits pods, which have no host before their first container starts.
    pub on_pods: bool,
}

/// A storm on the pods of a cluster.
pub struct PodStorm<'a> {
    /// Names of the cluster's own kinds and of the registry's.
    pub kinds: &'a [&'static str],
    /// All its faults end within this time.
    pub lasts: Duration,
    /// Faults come so many times as often.
    pub density: u32,
    /// Draws a fault of one of the cluster's own kinds.
    pub draw: &'a dyn Fn(&str, &mut Stream, Span) -> Option<Step>,
    /// The pods that such a fault names.
    pub pods_of: fn(&mut Step) -> [Option<&mut String>; 2],
    /// The names of the nodes.
    pub nodes: Vec<String>,
    /// The names of the pods now.
    pub pods: Rc<dyn Fn() -> Vec<String>>,
    /// Injects the cluster's own kinds.
    pub injector: Injector,
}

/// The storms of a test.
#[derive(Default)]
pub(crate) struct Storms {
    /// The plan to follow in place of the seed's storms.
    pub replay: Option<Vec<Planned>>,
    /// The steps of the storms so far. Those that have struck name the hosts that they hit.
    pub steps: Vec<Planned>,
    pub tally: StormTally,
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
        let draw: Draw<'_> = &|kind, rng, lasting| draw(kind, rng, lasting).map(Planned::Step);
        self.start_storm(Storm { kinds, lasts, density, draw, aim: Rc::new(|_, _, _| {}), injector, on_pods: false });
    }

    /// For the package `stormglass-pods`.
    #[doc(hidden)]
    pub fn storm_on_pods(
        &self,
        PodStorm { kinds, lasts, density, draw, pods_of, nodes, pods, injector }: PodStorm<'_>,
    ) {
        let drawn = pods();
        let peer = |of: &str, rng: &mut Stream| {
            let others = Vec::from_iter(drawn.iter().filter(|pod| *pod != of));
            Some(rng.pick(&others).map_or_else(|| TEST.into(), |pod| (*pod).clone()))
        };
        let named = |kind: &str, rng: &mut Stream, lasting| {
            let target = rng.pick(if Entry::named(kind)?.hits == Hits::Machine { &nodes } else { &drawn })?.clone();
            Planned::draw(kind, target, peer, lasting, rng)
        };
        let draw: Draw<'_> =
            &|kind, rng, lasting| draw(kind, rng, lasting).map(Planned::Step).or_else(|| named(kind, rng, lasting));
        let known = drawn.clone();
        let aim: Aim = Rc::new(move |sim, fault, rng| {
            let named = match fault {
                Planned::Step(step) => pods_of(step),
                Planned::Named(fault) if fault.kind.hits != Hits::Machine => {
                    [Some(&mut fault.target), fault.to.as_mut()]
                }
                _ => return,
            };
            let mut now = pods();
            let other_pods = now.len().saturating_sub(1);
            // A Deployment's pods get new names. One that is only being replaced keeps its faults.
            if now.iter().any(|pod| !known.contains(pod)) {
                for pod in named.into_iter().flatten() {
                    if !now.is_empty() {
                        *pod = now.swap_remove(rng.below(now.len() as u64) as usize);
                    }
                }
            }
            if let (_, Some(peer)) = fault.hosts_mut() {
                sim.aim_at_clients(peer, other_pods, rng);
            }
        });
        self.start_storm(Storm { kinds, lasts, density, draw, aim, injector, on_pods: true });
    }

    /// Gives each running client the same chance to be the `peer` of a link fault as each of the other pods.
    fn aim_at_clients(&self, peer: &mut String, other_pods: usize, rng: &mut Stream) {
        let mut clients = self.client_hosts();
        clients.retain(|name| name != KUBECTL);

        if !clients.is_empty() {
            let drawn = rng.below((clients.len() + other_pods) as u64);
            if let Some(client) = clients.get(drawn as usize) {
                peer.clone_from(client);
            }
        }
    }

    pub(super) fn start_storm(&self, Storm { kinds, lasts, density, draw, aim, injector, on_pods }: Storm<'_>) {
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
                let mut each = plan.split(|step| matches!(step, Planned::Step(Step::NextStorm {})));
                each.nth(storms.count as usize).unwrap_or_default().to_vec()
            }
        };
        let (first, mut at, storm_ends) = (storms.count == 0, Duration::ZERO, self.now() + lasts);
        storms.count += 1;
        for mut step in (!first).then_some(Planned::Step(Step::NextStorm {})).into_iter().chain(steps) {
            // A plan that was shrunk or edited must end with the storm too: the test relies on that.
            let left = Span(lasts.saturating_sub(at));
            step.lasting_mut().into_iter().for_each(|span| *span = left.min(*span));
            storms.times.push(self.now() + at);
            storms.steps.push(step.clone());
            match step {
                Planned::Step(Step::Wait(span)) => at += span.0,
                Planned::Step(Step::NextStorm {}) => {}
                _ if at > lasts => {}
                _ => {
                    let (index, aim, injector) = (storms.steps.len() - 1, aim.clone(), injector.clone());
                    storms.tally.planned += 1;
                    self.after(at, move |sim| sim.strike(index, &aim, &injector, storm_ends, on_pods));
                }
            }
        }
    }

    fn strike(&self, index: usize, aim: &Aim, injector: &Injector, storm_ends: Duration, on_pods: bool) {
        let mut fault = self.storms.borrow().steps[index].clone();
        if self.storms.borrow().replay.is_none() {
            aim(self, &mut fault, &mut self.seed.stream("aim", index as u64));
            self.storms.borrow_mut().steps[index] = fault.clone();
        }
        self.storms.borrow_mut().tally.due += 1;
        self.probe(&fault);
        self.as_storm(|| match fault {
            Planned::Step(step) => injector(self, step).into_iter().for_each(|step| self.inject_step(&step)),
            Planned::Named(fault) => {
                [&fault.target].into_iter().chain(&fault.to).filter(|_| on_pods).for_each(|pod| _ = self.machine(pod));
                self.inject_planned(&fault, on_pods);
            }
            Planned::AtDiskCall(crash, at) => self.arm(crash, at, storm_ends),
        });
    }

    /// The faults of `inject` are a storm's, not the test's own.
    pub(super) fn as_storm(&self, inject: impl FnOnce()) {
        self.in_storm.set(true);
        inject();
        self.in_storm.set(false);
    }

    /// Tells the probe of a fault that is about to be injected. The abstract state is which kinds of hosts run.
    fn probe(&self, fault: &Planned) {
        let Some(probe) = self.storms.borrow().probe.clone() else { return };
        let (names, now): (Vec<String>, _) = (self.hosts.borrow().keys().cloned().collect(), self.lab().now());
        probe.state(
            now,
            names.iter().filter(|name| self.running(name).is_some()).map(|name| host_kind(name).to_owned()),
        );
        let step = serde_json::json!(fault);
        step.as_object().into_iter().flatten().for_each(|(kind, _)| probe.fault(now, kind));
    }

    fn inject_step(&self, step: &Step) {
        match Planned::placed(step) {
            Some(fault) => self.inject_planned(&fault, false),
            None if step.target().is_none() => {}
            None => mistake(&format!("{step:?} needs a storm of a cluster, from the package `stormglass-pods`")),
        }
    }

    fn inject_planned(&self, fault: &Placed<String>, on_pods: bool) {
        let is_up = || {
            if on_pods { !self.all_running(&fault.target).is_empty() } else { self.running(&fault.target).is_some() }
        };
        // A storm does not stop a host that is down already.
        if matches!(fault.kind.hits, Hits::Process | Hits::Machine) && !is_up() {
            return;
        }
        match (self.inject_placed(fault), fault.lasting) {
            (begun, Some(span)) => begun.lasts(span.0),
            (begun, None) => begun.end(),
        }
    }
}

/// Draws a fault of a kind.
struct Drawing<'a>(Draw<'a>);

impl Faults<Planned> for Drawing<'_> {
    fn draw(&self, generator: &Generator<'_>) -> Vec<(Duration, Planned)> {
        generator.faults(self.0).into_iter().map(|drawn| (drawn.at, drawn.fault)).collect()
    }

    fn at(&self, trigger: &Trigger, kind: &str, rng: &mut Stream, lasting: Span) -> Option<(Planned, bool)> {
        let step = self.0(kind, rng, lasting)?;
        let hits = step.target() == Some(&trigger.host);
        Some((step, hits))
    }
}

/// The steps of a storm that begins at the plan time `before`. Every fault ends within it.
fn plan(generator: Generator<'_>, faults: &Drawing<'_>, variation: &[Branch], before: Duration) -> Vec<Planned> {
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
    with_waits(timed, Duration::ZERO, |span| Planned::Step(Step::Wait(span)))
}
