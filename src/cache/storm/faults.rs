//! The independent faults of a storm on the cache, aimed so that they have an effect.

use std::time::Duration;

use super::tolerated::Minority;
use super::{chance, triggers};
use crate::base::Stream;
use crate::cache::scenario::fault::scene::Scene;
use crate::cache::scenario::fault::{ResetConnections, Stop, Terminate};
use crate::cache::scenario::{Fault, Moment, Scenario, Span, Step, Target, Targets};
use crate::harness::inject::kinds::Hits;
use crate::harness::storm::{Drawn, Generator};
use crate::harness::variation::{Faults, Trigger};

/// How long a fault waits for its trigger, while the storm goes on.
const WITHIN: Span = Span::secs(30);

pub(super) struct Drawing<'a> {
    pub scenario: &'a Scenario,
    pub scene: &'a Scene,
    pub minority: Option<&'a Minority>,
}

impl Drawing<'_> {
    fn fault(&self, kind: &str, rng: &mut Stream, lasting: Span) -> Option<Fault> {
        let fault = Fault::draw(kind, self.scene, rng, lasting)?;
        match self.minority {
            Some(minority) => minority.confine(fault, self.scene),
            None => Some(fault),
        }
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
        let mut steps = Vec::new();
        for Drawn { at, fault, place } in generator.faults(draw) {
            let reset = reconnect(&fault).filter(|reset| generator.kinds.contains(&reset.name()));
            let step = match place.filter(|_| reset.is_none()) {
                Some((kind, number)) => {
                    self.triggered(fault, &mut chance(generator.seed, &format!("moment {kind}"), number))
                }
                None => Step::Fault(fault),
            };
            steps.extend([step].into_iter().chain(reset.map(Step::Fault)).map(|step| (at, step)));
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
    Step::Moment(Moment { says: says.into(), on, within: WITHIN, then: Some(Box::new(fault)) })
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
