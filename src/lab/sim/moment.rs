//! `moment`: a step of a plan that waits for a line of the trace, such as a log line or a disk call.
//!
//! With `then`, that fault comes at the line while the plan goes on. Without it, the plan's next step comes at the line.

use serde::{Deserialize, Serialize};

use super::Sim;
use super::planned::Planned;
use crate::harness::value::Span;
use crate::trace::Awaited;

/// The keys are those of the cache's scenario files.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Moment {
    /// A part of the line; `*` stands for anything.
    pub says: String,
    /// All hosts if it is empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub on: Vec<String>,
    #[serde(default = "a_minute")]
    pub within: Span,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub then: Option<Box<Planned>>,
}

const fn a_minute() -> Span {
    Span::secs(60)
}

/// A moment that has not come yet.
pub(super) struct Watched {
    id: u64,
    awaited: Awaited,
    end: End,
}

/// It is told whether the line came.
type End = Box<dyn FnOnce(&Sim, bool)>;

impl Sim {
    /// Calls `end` at the moment's line, or after `within`.
    pub(super) fn watch(&self, moment: &Moment, end: impl FnOnce(&Self, bool) + 'static) {
        let hosts: Vec<_> = moment.on.iter().map(|name| self.with(name, |host| host.id)).collect();
        let awaited = Awaited { says: moment.says.clone(), hosts: (!hosts.is_empty()).then_some(hosts) };

        let id = self.number();
        self.watched.borrow_mut().push(Watched { id, awaited, end: Box::new(end) });
        self.after(moment.within.0, move |sim| sim.end_watch(id, false));
    }

    /// The lines that moments wait for, in the order of [`Self::moment_came`].
    pub(super) fn awaited_moments(&self) -> Vec<Awaited> {
        let watched = self.watched.borrow();
        self.reporter.set_watching(!watched.is_empty());
        watched.iter().map(|one| one.awaited.clone()).collect()
    }

    pub(super) fn moment_came(&self, which: usize) {
        let id = self.watched.borrow().get(which).map(|one| one.id);
        if let Some(id) = id {
            self.end_watch(id, true);
        }
    }

    /// Gives up the moments that still wait.
    pub(super) fn end_watches(&self) {
        for Watched { end, .. } in self.watched.take() {
            end(self, false);
        }
    }

    fn end_watch(&self, id: u64, has_come: bool) {
        let watched = self.watched.borrow_mut().extract_if(.., |one| one.id == id).next();
        if let Some(Watched { end, .. }) = watched {
            end(self, has_come);
        }
    }
}
