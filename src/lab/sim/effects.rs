//! Counts what each fault has done to its target, for the step that brought it or for the test that asked for it.

use super::step::StepKind;
use super::{Fault, Sim};
use crate::base::SimTime;

/// Who has brought a fault.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub kind: &'static str,
    /// Its place among the steps of all storms; none for a fault that the test has injected itself.
    pub step: Option<usize>,
}

/// The restart of a caching server before the final reads.
pub const REMOUNT: &str = "remount";
/// The restart of a service after a failure, which shows whether that service has stopped working.
pub const TRIAL_RESTART: &str = "trial_restart";

impl Origin {
    /// Whether the checks have brought it themselves.
    pub fn is_of_checks(self) -> bool {
        [REMOUNT, TRIAL_RESTART].contains(&self.kind)
    }

    pub fn is_fault(self) -> bool {
        !self.is_of_checks() && StepKind::named(self.kind).is_none_or(StepKind::is_fault)
    }
}

/// A fault whose effects may show only after its end, such as the deletion of a pod.
pub(super) struct LateEffects {
    origin: Origin,
    count: Box<dyn Fn(&Sim) -> u64>,
}

impl Sim {
    pub(super) const fn origin(&self, kind: &'static str) -> Origin {
        Origin { kind, step: self.striking.get() }
    }

    /// Notes a fault that has begun, and whose effects may show only after its end. `count` is asked for them at the end of the run.
    #[doc(hidden)]
    pub fn late_fault(
        &self,
        kind: &'static str,
        target: &str,
        end: impl FnOnce() + 'static,
        count: impl Fn(&Self) -> u64 + 'static,
    ) -> Fault<'_> {
        self.late_effects.borrow_mut().push(LateEffects { origin: self.origin(kind), count: Box::new(count) });

        let began = self.lab.now();
        self.fault(kind, &[target], move |sim| {
            sim.reporter.note_fault(began, sim.lab.now());
            end();
            0
        })
    }

    /// The faults that have begun by this time, each with its start.
    pub(crate) fn faults_until(&self, time: SimTime) -> Vec<(SimTime, String)> {
        let mut all = self.reporter.past_faults();
        all.retain(|fault| fault.from <= time && Origin { kind: fault.kind, step: None }.is_fault());
        all.into_iter().map(|fault| (fault.from, fault.text)).collect()
    }

    pub(super) fn add_effects(&self, origin: Origin, effects: u64) {
        if effects == 0 {
            return;
        }
        let is_fault = origin.is_fault();
        if is_fault {
            self.reporter.note_covered(|covered| covered.add_fault(origin.kind));
        }

        match origin.step {
            Some(index) => {
                let storms = &mut *self.storms.borrow_mut();
                storms.tally.effective += u64::from(is_fault && !storms.own_steps.contains_key(&index));
                storms.results[index].has_acted = true;
            }
            None => self.acted.borrow_mut().entry(origin.kind).or_default().1 += effects,
        }
    }

    /// Call it once the run is over. A run that has failed still has faults in force, and those may have acted too.
    pub(crate) fn count_last_effects(&self) {
        for LateEffects { origin, count } in self.late_effects.take() {
            self.add_effects(origin, count(self));
        }
        for (number, standing) in self.standing.take() {
            self.add_effects(standing.origin, self.injector.effects(number, Some(&self.lab)));
        }
    }
}
