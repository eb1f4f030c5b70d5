//! The known bugs of a run: which failures they cover, and what it cannot check after them.

use std::collections::{BTreeMap, BTreeSet};

use super::Sim;
use super::failure::{Evidence, Failure, FailureKind};
use crate::base::SimTime;

/// The bugs that a run goes on after.
#[derive(Default)]
pub(crate) struct KnownBugs {
    pub signatures: BTreeSet<String>,
    /// How often each came.
    pub seen: BTreeMap<String, u64>,
    /// Whether the run has its failure already, and only looks for the cause. It then goes on after any bug.
    pub is_diagnosing: bool,
    /// By host: when they have ended its server.
    crashes: BTreeMap<String, Vec<SimTime>>,
    has_lost_service: bool,
}

impl Sim {
    /// How often a known bug has come so far.
    #[doc(hidden)]
    pub fn count_known_bugs(&self) -> u64 {
        self.known.borrow().seen.values().sum()
    }

    /// Whether a known bug has ended this server again and again since that time, and the next end is not overdue.
    #[doc(hidden)]
    pub fn keeps_crashing_by_known_bug(&self, host: &str, since: SimTime) -> bool {
        let known = self.known.borrow();
        let Some([.., earlier, last]) = known.crashes.get(host).map(Vec::as_slice) else { return false };

        // Docker and the kubelet double their delay after each crash.
        *earlier >= since && self.lab.now() <= *last + 3 * last.since(*earlier)
    }

    /// Says that known bugs keep a service down. From now on, what does not end is no failure.
    #[doc(hidden)]
    pub fn note_lost_service(&self) {
        self.known.borrow_mut().has_lost_service = true;
    }

    /// Whether [`Self::note_lost_service`] was called.
    #[doc(hidden)]
    pub fn has_lost_service(&self) -> bool {
        self.known.borrow().has_lost_service
    }

    /// If the failure is a known bug, that is counted.
    pub(super) fn is_known(&self, failure: &Failure) -> bool {
        if failure.kind == FailureKind::Stuck && self.has_lost_service() {
            return true;
        }
        let Some(listed) = self.listed_signature(failure) else { return false };

        let known = &mut *self.known.borrow_mut();
        if let Evidence::End(end) = &failure.evidence {
            if end.last_line.is_none() && end.site.is_none() {
                self.reporter.warn(format!(
                    "the known bug `{listed}` hides each silent exit of any program; let them print why they end"
                ));
            }

            // A server outlives the crash of a thread or of a child.
            if let Some(host) = failure.host.clone().filter(|_| end.child_program.is_none()) {
                known.crashes.entry(host).or_default().push(self.lab.now());
            }
        }

        *known.seen.entry(listed).or_default() += 1;
        true
    }

    /// The entry of the list that covers the failure.
    fn listed_signature(&self, failure: &Failure) -> Option<String> {
        let listed = &self.known.borrow().signatures;
        if listed.is_empty() {
            return None;
        }

        let signatures = self.signatures_of(failure);
        let own = signatures.own;
        if listed.contains(&own) {
            return Some(own);
        }

        if let Some(wider) = signatures.wider.filter(|wider| listed.contains(wider)) {
            self.reporter.warn(format!("the known bug `{wider}` can hide other bugs; list `{own}` in its place"));
            return Some(wider);
        }

        let place = signatures.place.filter(|place| listed.contains(place))?;
        self.reporter.warn(format!("the known bug `{place}` hides each crash at that place"));
        Some(place)
    }
}
