//! The released [`Prompt`], whose steps are the released ones.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::step::Step;
use crate::base::SimTime;
use crate::cache::runner::prompt::{self as own, Answer};

/// Decides while the run goes on.
pub trait Prompt {
    /// What to do at `now`; none ends the scenario, and the world is healed, settled and judged.
    fn next(&mut self, now: SimTime) -> Option<Ask>;

    /// What came of the last [`Ask`]. It is not told where the run ended in the middle.
    fn answer(&mut self, now: SimTime, answer: Answer);

    /// The run has come to its end, and why: the cluster did not form, or the last [`Ask`] was cut short by a limit. Gives
    /// whether to go on asking, so that the user can inspect the cluster. The run still ends with this result.
    fn ended(&mut self, now: SimTime, why: &str) -> bool {
        let _ = (now, why);
        false
    }

    /// The caller sets it, from any thread, when what runs now shall end and the world stay. It is asked for once, when the
    /// first step may come, and matters only between an [`Ask`] and its answer.
    fn stop(&self) -> Arc<AtomicBool> {
        Arc::default()
    }
}

/// What may be asked of a running world.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ask {
    /// Do what a scenario's step does.
    Step(Step),
    /// Let at least so many events of the world happen.
    Events(u64),
    /// Tell the last events of the trace, at most so many.
    Trace(usize),
}

impl From<Ask> for own::Ask {
    fn from(ask: Ask) -> Self {
        match ask {
            Ask::Step(step) => Self::Step(step.into()),
            Ask::Events(count) => Self::Events(count),
            Ask::Trace(count) => Self::Trace(count),
        }
    }
}

/// A released prompt, as a run calls it.
pub(super) struct Asker<'a>(pub &'a mut dyn Prompt);

impl own::Prompt for Asker<'_> {
    fn next(&mut self, now: SimTime) -> Option<own::Ask> {
        self.0.next(now).map(own::Ask::from)
    }

    fn answer(&mut self, now: SimTime, answer: Answer) {
        self.0.answer(now, answer);
    }

    fn ended(&mut self, now: SimTime, why: &str) -> bool {
        self.0.ended(now, why)
    }

    fn stop(&self) -> Arc<AtomicBool> {
        self.0.stop()
    }
}
