//! The known bugs of a run: which failures they cover, and what it cannot check after them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Sim;
use super::failure::{Evidence, Failure, FailureKind, Finding};
use crate::base::SimTime;

/// A server that keeps crashing may be so much later than it was before.
const LATE_BY: Duration = Duration::from_secs(2);

/// The bugs that a run goes on after.
#[derive(Default)]
pub(crate) struct KnownBugs {
    pub signatures: BTreeSet<String>,
    /// How often each came.
    pub seen: BTreeMap<String, u64>,
    /// Whether the run has its failure already, and only looks for the cause. It then goes on after any bug.
    pub is_diagnosing: bool,
    /// By host: when they have ended its server, and which of them.
    crashes: BTreeMap<String, Vec<(SimTime, String)>>,
    has_lost_service: bool,
}

impl KnownBugs {
    /// The hosts whose servers keep crashing at that time, each with its bug.
    fn crash_loops(&self, at: SimTime) -> Vec<(&str, &str)> {
        let mut loops = Vec::new();

        for (host, crashes) in &self.crashes {
            let so_far = &crashes[..crashes.partition_point(|(time, _)| *time <= at)];
            let [.., (first, _), (second, _), (last, bug)] = so_far else { continue };

            // Docker and the kubelet double their delay after each crash.
            let gap = last.since(*second);
            let is_backing_off = 2 * gap > 3 * second.since(*first);
            let next_gap = if is_backing_off { 2 * gap } else { gap };

            if at <= *last + next_gap + LATE_BY {
                loops.push((host.as_str(), bug.as_str()));
            }
        }
        loops
    }
}

impl Sim {
    /// How often a known bug has come so far.
    #[doc(hidden)]
    pub fn count_known_bugs(&self) -> u64 {
        self.known.borrow().seen.values().sum()
    }

    /// Whether the list has covered a hang that came with crash loops. The run then waits for nothing more.
    #[doc(hidden)]
    pub fn has_lost_service(&self) -> bool {
        self.known.borrow().has_lost_service
    }

    /// Counts the failure if it is a known bug. Otherwise returns the failure to end the run with.
    pub(super) fn unless_known(&self, failure: Failure) -> Option<Failure> {
        let is_consequence = failure.kind == FailureKind::Stuck && self.has_lost_service();
        if is_consequence || self.is_known(&failure) {
            return None;
        }

        // A system that is stuck without some servers is also stuck without more.
        let outages = self.as_outages(&failure);
        if outages.iter().any(|outage| self.is_known(outage)) {
            self.known.borrow_mut().has_lost_service = true;
            return None;
        }
        outages.into_iter().next().or(Some(failure))
    }

    /// Names a hang after the crash loops beside it. Only the user knows how many servers the system can do without,
    /// so the name has their number, and it needs an entry of its own in the list.
    /// The names for all smaller numbers follow.
    fn as_outages(&self, failure: &Failure) -> Vec<Failure> {
        let Failure { kind: FailureKind::Stuck, evidence: Evidence::Finding(finding), .. } = failure else {
            return Vec::new();
        };
        let known = self.known.borrow();
        let loops = known.crash_loops(failure.at.unwrap_or(self.lab.now()));

        let hosts_of = |bug: &&str| loops.iter().filter(|(_, own)| own == bug).count();
        let Some(commonest) = loops.iter().map(|(_, bug)| *bug).max_by_key(|bug| (hosts_of(bug), *bug)) else {
            return Vec::new();
        };

        let mut text = finding.text.clone();
        for (host, bug) in &loops {
            text += &format!("\n  `{host}` keeps crashing by the known bug `{bug}`");
        }

        let outage = Finding { services: finding.services.clone(), ..Finding::new("is stuck", text) };
        let with_down = |count: usize| {
            let finding = outage.clone().about(&format!("{commonest} with {count} down"));
            Failure { evidence: Evidence::Finding(finding), ..failure.clone() }
        };
        Vec::from_iter((1..=loops.len()).rev().map(with_down))
    }

    /// If the failure is a known bug, that is counted.
    fn is_known(&self, failure: &Failure) -> bool {
        let Some(listed) = self.listed_signature(failure) else { return false };

        let known = &mut *self.known.borrow_mut();
        if let Evidence::End(end) = &failure.evidence {
            if end.last_line.is_none() && end.site.is_none() {
                self.reporter.warn(format!(
                    "the known bug `{listed}` hides each silent exit of any program; let them print why they end"
                ));
            }

            // The error of a client is a violation, and a server outlives the crash of a thread or of a child.
            let is_of_server = failure.kind == FailureKind::Crash && end.child_program.is_none();
            if let Some(host) = failure.host.clone().filter(|_| is_of_server) {
                known.crashes.entry(host).or_default().push((self.lab.now(), listed.clone()));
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

        let place = signatures.place?;
        let entry = listed.iter().find(|entry| entry.strip_prefix("at-").is_some_and(|part| place.contains(part)))?;
        self.reporter.warn(format!("the known bug `{entry}` hides each crash at that place"));
        Some(entry.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_loop_ends_when_its_next_crash_is_overdue() {
        for (seconds, at, is_loop) in [
            (&[1, 2, 3][..], 4, true),
            (&[1, 2, 3], 10, false),
            (&[2, 33], 34, false),
            (&[2, 33, 64], 121, false),
            (&[10, 30, 70], 150, true),
            (&[50, 51, 52], 10, false),
        ] {
            let crashes = Vec::from_iter(seconds.iter().map(|second| (SimTime::from_secs(*second), "bug".into())));
            let known = KnownBugs { crashes: [("db".into(), crashes)].into(), ..KnownBugs::default() };

            assert_eq!(!known.crash_loops(SimTime::from_secs(at)).is_empty(), is_loop, "{seconds:?} at {at}");
        }
    }
}
