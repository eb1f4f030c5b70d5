//! A scenario that asks what to do next, in place of a list of steps.
//!
//! Rule: whoever answers decides only what is asked. What becomes of it is the world's, so the same questions at the same
//! times under the same seed are the same run.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::base::SimTime;
use crate::outcome::Screen;
use crate::scenario::Step;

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

/// What came of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// Time passed.
    Passed {
        /// Simulated time.
        took: Duration,
        /// Events of the world meanwhile.
        events: u64,
    },
    /// A command printed this.
    Screen(Screen),
    /// An expectation was looked at.
    Expected {
        /// Whether it came to hold.
        met: bool,
        /// Simulated time until then, or until it was given up.
        took: Duration,
    },
    /// A fault or a remedy acts, in the words of the trace.
    Fault(String),
    /// Events, oldest first.
    Trace(Vec<String>),
    /// It cannot be done now: why. Nothing happened but that time may have passed.
    Refused(String),
}
