//! One step of a plan or of a scenario, typed. Every step is read here, through the table in `harness::step_kinds`.
//!
//! | module | job |
//! |---|---|
//! | `detail` | the keys that only some kinds have |
//! | `entries` | a written list, with several targets in a step and steps that end faults |
//! | `written` | a step as files write it |

mod detail;
pub mod entries;
pub(crate) mod written;

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::detail::{ApiAnswer, AttachAnswer, Damage, Detail, DiskCall, ServiceAnswer, TaintEffect, Words};
use crate::base::Stream;
use crate::harness::inject::Placed;
use crate::harness::inject::kinds::{Entry, Kind};
use crate::harness::link::Direction;
use crate::harness::sites::API_SERVER;
pub use crate::harness::step_kinds::{CACHE_ONLY, Needs, StepKind, Targets};
use crate::harness::value::Span;

/// A step.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub enum Planned {
    /// The time until the next step.
    Wait(Span),
    /// The steps after it belong to the next storm.
    NextStorm,
    /// Waits for a line of the trace.
    Moment(Moment),
    /// A fault or a command.
    Act(Act),
}

/// A fault or a command, with its targets.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub struct Act {
    /// Its entry in the registry.
    pub kind: &'static StepKind,
    /// Whom it hits; of a link, the `from` side. It is empty for a kind without a target.
    pub target: String,
    /// The other side of a link; all other hosts if there is none.
    pub to: Option<String>,
    /// The direction of a link, seen from the target.
    pub direction: Direction,
    /// Its duration, unless it acts at once.
    pub lasting: Option<Span>,
    /// Its other keys.
    pub detail: Detail,
}

/// Waits for a line of the trace, such as a log line or a disk call.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Moment {
    /// A part of the line; `*` stands for any text.
    pub says: String,
    /// How many matching lines it waits for. The default is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nth: Option<u32>,
    /// Lines count only after one that matches this text, on any host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// The hosts to watch; all hosts if the list is empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub on: Vec<String>,
    /// Lines count only after this time. The plan goes on at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<Span>,
    /// How long it waits.
    #[serde(default = "a_minute")]
    pub within: Span,
    /// With a fault here, the plan goes on at once. Without one, the plan's next step comes at the line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub then: Option<Box<Act>>,
    /// The number of the state that a power loss in `then` leaves. Without it, the seed draws a state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash_state: Option<u8>,
    /// The load of executables ends so long after the line, and the checks begin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_after: Option<Span>,
}

impl Moment {
    /// Whether the next step comes only at its line.
    pub const fn is_waited_for(&self) -> bool {
        self.then.is_none() && self.delay.is_none()
    }
}

const fn a_minute() -> Span {
    Span::secs(60)
}

impl Planned {
    /// The fault or the command that it brings, now or at its moment.
    pub fn act(&self) -> Option<&Act> {
        match self {
            Self::Act(act) => Some(act),
            Self::Moment(moment) => moment.then.as_deref(),
            Self::Wait(_) | Self::NextStorm => None,
        }
    }

    /// As [`Self::act`].
    pub fn act_mut(&mut self) -> Option<&mut Act> {
        match self {
            Self::Act(act) => Some(act),
            Self::Moment(moment) => moment.then.as_deref_mut(),
            Self::Wait(_) | Self::NextStorm => None,
        }
    }

    /// The hosts that a moment watches.
    pub fn watched(&self) -> &[String] {
        if let Self::Moment(moment) = self { &moment.on } else { &[] }
    }

    /// All hosts, pods, nodes and sets that it names.
    pub fn names(&self) -> Vec<String> {
        self.watched().iter().chain(self.act().into_iter().flat_map(Act::names)).cloned().collect()
    }

    /// The time that a `wait` takes; zero for any other step.
    pub const fn wait(&self) -> std::time::Duration {
        if let Self::Wait(span) = self { span.0 } else { std::time::Duration::ZERO }
    }
}

impl Act {
    /// A step of one of the kinds that have a variant of [`Detail`].
    pub fn new(detail: Detail, target: String, lasting: Option<Span>) -> Self {
        Self { kind: detail.kind(), target, to: None, direction: Direction::Both, lasting, detail }
    }

    /// A fault on a host or on its links.
    pub fn on_host<K: Kind>(fault: &K, target: String, lasting: Option<Span>) -> Self {
        Self { lasting, ..Placed::of(fault, target).into() }
    }

    /// A fault on a host with random keys; none if there is no such kind, or no peer for a link.
    pub fn draw(
        kind: &str,
        target: String,
        peer: impl FnOnce(&str, &mut Stream) -> Option<String>,
        lasting: Span,
        rng: &mut Stream,
    ) -> Option<Self> {
        let entry = Entry::named(kind)?;
        let is_on_link = StepKind::named(kind)?.targets == Targets::Link;
        let to = if is_on_link { Some(peer(&target, rng)?) } else { None };

        Some(Placed::draw(entry, target, to, lasting, rng).into())
    }

    /// Its target and the other side of its link.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        (self.kind.targets != Targets::Nothing).then_some(&self.target).into_iter().chain(&self.to)
    }

    /// As [`Self::names`].
    pub fn names_mut(&mut self) -> impl Iterator<Item = &mut String> {
        (self.kind.targets != Targets::Nothing).then_some(&mut self.target).into_iter().chain(&mut self.to)
    }

    /// Whether it hits the API server of a cluster, or a link to that server.
    pub(super) fn hits_api_server(&self) -> bool {
        self.names().any(|name| name == API_SERVER)
    }

    /// Whether it is a command, and no fault.
    pub const fn is_command(&self) -> bool {
        matches!(self.detail, Detail::Run { .. } | Detail::Kubectl { .. })
    }

    /// The fault as the injector takes it, if it is one on a host or on its links.
    pub(super) fn placed(&self) -> Option<Placed<String>> {
        let Detail::OnHost(fields) = &self.detail else { return None };

        let mut placed = Placed::with_fields(self.kind.fault?, self.target.clone(), fields.clone());
        placed.to.clone_from(&self.to);
        placed.direction = self.direction;
        placed.lasting = self.lasting;
        Some(placed)
    }
}

impl From<Placed<String>> for Act {
    fn from(placed: Placed<String>) -> Self {
        Self {
            kind: StepKind::of(placed.kind.name),
            detail: Detail::OnHost(placed.fields().clone()),
            target: placed.target,
            to: placed.to,
            direction: placed.direction,
            lasting: placed.lasting,
        }
    }
}
