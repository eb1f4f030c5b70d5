//! The independent faults of a storm on the cache, aimed so that they have an effect.

use std::time::Duration;

use super::tolerated::Minority;
use super::{chance, crashes, lingering, losses, repeats, triggers, windows};
use crate::base::Stream;
use crate::harness::inject::kinds::Hits;
use crate::harness::storm::{Drawn, Generator};
use crate::harness::variation::{Faults, Trigger};
use crate::scenario::fault::scene::Scene;
use crate::scenario::fault::{ResetConnections, Stop, Terminate};
use crate::scenario::{Fault, Moment, Scenario, Span, Step, Target, Targets};

/// How long a fault waits for its trigger, while the storm goes on.
const WITHIN: Span = Span::secs(30);

pub(super) struct Drawing<'a> {
    pub scenario: &'a Scenario,
    pub scene: &'a Scene,
    pub minority: Option<&'a Minority>,
    /// No fault may destroy data.
    pub lossless: bool,
    /// No fault may be aimed at the masters.
    pub spares_masters: bool,
}

impl Drawing<'_> {
    fn fault(&self, kind: &str, rng: &mut Stream, lasting: Span) -> Option<Fault> {
        self.admit_fault(Fault::draw(kind, self.scene, rng, lasting)?)
    }

    /// The fault as this storm may have it, if it may.
    fn admit_fault(&self, fault: Fault) -> Option<Fault> {
        let fault = match self.minority {
            Some(minority) => minority.confine(fault, self.scene)?,
            None => fault,
        };
        self.is_harmless_enough(&Step::Fault(fault.clone())).then_some(fault)
    }

    pub fn is_harmless_enough(&self, step: &Step) -> bool {
        if self.spares_masters && step.fault().is_some_and(|fault| lingering::hits_masters(fault, self.scene)) {
            return false;
        }
        !self.lossless || !losses::can_destroy(step, self.scenario, self.scene, self.minority.is_some())
    }

    /// A step with a fault as this storm may have it, if that is one of its `kinds`.
    fn admit(&self, step: Step, kinds: &[&str]) -> Option<Step> {
        let fault = step.fault().filter(|fault| kinds.contains(&fault.name()))?;
        let fault = self.admit_fault(fault.clone())?;

        Some(match step {
            Step::Moment(moment) => Step::Moment(Moment { then: Some(Box::new(fault)), ..moment }),
            _ => Step::Fault(fault),
        })
    }

    /// Faults inside work of several steps, and the first and the last outage.
    fn in_windows(&self, generator: &Generator<'_>) -> Vec<(Duration, Step)> {
        let mut drawn =
            windows::draw(self.scenario, self.scene, generator.lasting, &mut chance(generator.seed, "windows", 0));
        drawn.extend(crashes::draw(
            self.scenario,
            self.scene,
            generator.lasting,
            &mut chance(generator.seed, "crashes", 0),
        ));
        drawn.extend(lingering::first_outage(self.scene, &mut chance(generator.seed, "first outage", 0)));
        drawn.extend(lingering::last_outage(
            self.scene,
            generator.lasting,
            &mut chance(generator.seed, "last outage", 0),
        ));

        drawn.into_iter().filter_map(|(at, step)| Some((at, self.admit(step, generator.kinds)?))).collect()
    }

    /// Few storms may destroy data, so each of them gets more such faults.
    pub fn destructive(&self, end: Duration, rng: &mut Stream) -> Vec<(Duration, Step)> {
        let mut steps = Vec::new();
        for kind in losses::DESTRUCTIVE {
            for _ in 0..rng.below(4).saturating_sub(1) {
                let lasting = Span::millis(1 << rng.range(8..=15));
                let at = rng.duration(end / 8, end);
                steps.extend(self.fault(kind, rng, lasting).map(|fault| (at, Step::Fault(fault))));
            }
        }

        // The masters start over, beside workers and mounts that remember the old cluster.
        if self.scene.on_kubernetes() && rng.ratio(1, 2) {
            let all = self.admit_fault(Fault::DeletePod(Target::Masters.into()));
            steps.extend(all.map(|fault| (rng.duration(end / 2, end), Step::Fault(fault))));
        }
        steps
    }

    /// Whether the cluster soon is as before. Many faults that keep a host down or replace pods would leave nothing to check.
    fn passes(&self, fault: &Fault) -> bool {
        match fault {
            Fault::Kill(Stop { restart_after: None, .. })
            | Fault::PowerLoss(Stop { restart_after: None, .. })
            | Fault::Terminate(Terminate { restart_after: None, .. }) => false,
            Fault::PowerLoss(_) | Fault::DeletePod(_) | Fault::Drain(_) | Fault::Taint(_) => {
                !self.scene.on_kubernetes()
            }
            _ => {
                !(self.scene.on_kubernetes()
                    && fault.registered().is_some_and(|fault| fault.kind.hits == Hits::Machine))
            }
        }
    }

    /// The fault at its time, or at an event after it. Timing matters most for those that stop a process.
    fn triggered(&self, fault: Fault, rng: &mut Stream) -> Step {
        let stops = matches!(fault, Fault::Kill(_) | Fault::PowerLoss(_) | Fault::Freeze(_) | Fault::OutOfMemory(_));
        let aimed = rng.ratio(if stops { 2 } else { 1 }, 3);
        match aimed.then(|| triggers::draw(&fault, self.scene, &triggers::impossible(self.scenario), rng)).flatten() {
            Some((says, on)) => at_event(says, on, fault),
            None => Step::Fault(fault),
        }
    }
}

impl Faults<Step> for Drawing<'_> {
    fn draw(&self, generator: &Generator<'_>) -> Vec<(Duration, Step)> {
        let draw = |kind: &str, rng: &mut Stream, lasting| {
            self.fault(kind, rng, lasting).filter(|fault| !generator.brief || self.passes(fault))
        };
        // A layer only adds density, and the windows are those of our own cache.
        let is_aimed = !generator.brief && self.scenario.upstream.is_none();

        let mut steps = Vec::new();
        for Drawn { at, fault, place } in generator.faults(draw) {
            let reset = reconnect(&fault).filter(|reset| generator.kinds.contains(&reset.name()));
            let step = match place.filter(|_| reset.is_none()) {
                Some((kind, number)) => {
                    self.triggered(fault, &mut chance(generator.seed, &format!("moment {kind}"), number))
                }
                None => Step::Fault(fault),
            };
            if let Some((kind, number)) = place.filter(|_| is_aimed && reset.is_none()) {
                let echo = repeats::echo(at, &step, &mut chance(generator.seed, &format!("echo {kind}"), number));
                steps.extend(echo.filter(|(again, _)| *again < generator.lasting));
            }
            steps.extend([step].into_iter().chain(reset.map(Step::Fault)).map(|step| (at, step)));
        }

        if is_aimed {
            steps.extend(self.in_windows(generator));
        }
        steps
    }

    fn at(&self, trigger: &Trigger, kind: &str, rng: &mut Stream, lasting: Span) -> Option<(Step, bool)> {
        let named = self.scenario.hosts().iter().any(|host| host.name == trigger.host);
        let (host, fault) = (Target::Host(trigger.host.clone()), self.fault(kind, rng, lasting)?);
        let hits = fault.target().0.contains(&host);
        Some((at_event(&trigger.says, named.then(|| host.into()), fault), hits))
    }
}

fn at_event(says: &str, on: Option<Targets>, fault: Fault) -> Step {
    Step::Moment(Moment::new(says.into(), on, WITHIN, Some(Box::new(fault))))
}

/// A fault on new connections hits nothing while the old ones hold.
fn reconnect(fault: &Fault) -> Option<Fault> {
    let to = match fault {
        Fault::ConnectFails(links) => links.to.clone(),
        Fault::Dns(_) => Target::All.into(),
        _ => return None,
    };
    Some(Fault::ResetConnections(ResetConnections { from: fault.target().clone(), to }))
}
