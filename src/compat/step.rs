//! The released [`Step`] and [`Moment`], whose faults are the released ones.

use std::fmt;

use super::fault::Fault;
use super::same_format;
use crate::cache::scenario::{self as own, Expect, Run, Span, Targets};

/// One step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Let simulated time pass.
    Wait(Span),
    /// Wait for a trace event, or inject a fault when it occurs.
    Moment(Moment),
    /// Run a command and record its output.
    Run(Run),
    /// Assert a condition; the run fails if it does not hold.
    Expect(Expect),
    /// Inject or heal a fault.
    Fault(Fault),
}

/// A trigger on a trace event. The next step starts at that event, for example between a write and its sync. With `then`, the scenario
/// continues at once and the fault is injected when the event occurs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Moment {
    /// Text to match in a trace line, after its time and host; `*` is a wildcard.
    pub says: String,
    /// Hosts to watch. Default: all.
    pub on: Option<Targets>,
    /// Maximum time to wait for the event.
    pub within: Span,
    /// Fault to inject at the event, while later steps continue.
    pub then: Option<Box<Fault>>,
}

same_format!(Step, own::Step);
same_format!(Moment, own::Moment);

impl Step {
    /// The keys that are not faults.
    pub const ACTIONS: [&str; 4] = own::Step::ACTIONS;

    /// All keys, in the order in which they are documented.
    pub const NAMES: [&str; 32] = own::Step::NAMES;

    /// The fault that it brings, now or at its moment.
    pub fn fault(&self) -> Option<&Fault> {
        match self {
            Self::Fault(fault) => Some(fault),
            Self::Moment(moment) => moment.then.as_deref(),
            _ => None,
        }
    }

    /// Its key.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Wait(_) => "wait",
            Self::Moment(_) => "moment",
            Self::Run(_) => "run",
            Self::Expect(_) => "expect",
            Self::Fault(fault) => fault.name(),
        }
    }
}

impl From<own::Step> for Step {
    fn from(step: own::Step) -> Self {
        match step {
            own::Step::Wait(span) => Self::Wait(span),
            own::Step::Moment(moment) => Self::Moment(moment.into()),
            own::Step::Run(run) => Self::Run(run),
            own::Step::Expect(expect) => Self::Expect(expect),
            own::Step::Fault(fault) => Self::Fault(fault.into()),
        }
    }
}

impl From<Step> for own::Step {
    fn from(step: Step) -> Self {
        match step {
            Step::Wait(span) => Self::Wait(span),
            Step::Moment(moment) => Self::Moment(moment.into()),
            Step::Run(run) => Self::Run(run),
            Step::Expect(expect) => Self::Expect(expect),
            Step::Fault(fault) => Self::Fault(fault.into()),
        }
    }
}

/// The released `says` carries the later fields behind this character, which no line of a trace has.
const LATER_FIELDS: char = '\0';

/// `nth`, `after`, `delay`, `crash_state` and `until_rewritten`. An earlier release wrote only the first two.
#[derive(Default, serde::Deserialize)]
struct LaterFields(
    Option<u32>,
    Option<String>,
    #[serde(default)] Option<Span>,
    #[serde(default)] Option<u8>,
    #[serde(default)] Option<String>,
);

impl From<own::Moment> for Moment {
    fn from(moment: own::Moment) -> Self {
        let own::Moment { mut says, nth, after, on, delay, within, then, crash_state, until_rewritten } = moment;
        if until_rewritten.is_some() {
            let later = serde_json::json!([nth, after, delay, crash_state, until_rewritten]);
            says = format!("{says}{LATER_FIELDS}{later}");
        } else if delay.is_some() || crash_state.is_some() {
            says = format!("{says}{LATER_FIELDS}{}", serde_json::json!([nth, after, delay, crash_state]));
        } else if nth.is_some() || after.is_some() {
            says = format!("{says}{LATER_FIELDS}{}", serde_json::json!([nth, after]));
        }
        Self { says, on, within, then: then.map(|fault| Box::new((*fault).into())) }
    }
}

impl From<Moment> for own::Moment {
    fn from(Moment { says, on, within, then }: Moment) -> Self {
        let (says, later) = says.rsplit_once(LATER_FIELDS).unwrap_or((&says, ""));
        let LaterFields(nth, after, delay, crash_state, until_rewritten) =
            serde_json::from_str(later).unwrap_or_default();

        let then = then.map(|fault| Box::new((*fault).into()));
        Self { says: says.into(), nth, after, on, delay, within, then, crash_state, until_rewritten }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        own::Step::from(self.clone()).fmt(f)
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        own::Moment::from(self.clone()).fmt(f)
    }
}
