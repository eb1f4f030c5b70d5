//! The faults that touched what is lost or stuck. A storm has many others, and the last ones are seldom the cause.

use std::collections::BTreeSet;

use super::{Runner, Simulated};
use crate::base::SimTime;
use crate::oracle::fault_ledger::Effect;
use crate::oracle::history::Call;
use crate::oracle::{RunRecord, Violation};
use crate::outcome::{Outcome, Stuck, TOUCHED, Table};
use crate::scenario::Role;

/// The table has so many faults, those nearest to the loss or to the start of the stall.
const LISTED: usize = 8;

/// What a violation is about.
struct Subject {
    members: BTreeSet<usize>,
    from: SimTime,
    until: SimTime,
    /// The time at which the cause is most likely.
    moment: SimTime,
}

impl Runner<'_, Simulated<'_>> {
    fn members_named(&self, is_meant: impl Fn(&str) -> bool) -> BTreeSet<usize> {
        let members = &self.cluster.members;
        (0..members.len()).filter(|index| is_meant(&members[*index].plan.name)).collect()
    }

    /// For lost bytes: the workers that had the file, until its last copy went.
    fn lost(&self, violation: &Violation, record: &RunRecord) -> Option<Subject> {
        let from = violation.operations().first()?.invoked;
        let of_role =
            |role| Subject { members: self.cluster.of(role).collect(), from, until: record.ended, moment: from };

        let write = match violation {
            Violation::LostAckedWrite { .. } | Violation::ResurrectedEntry { .. } => {
                return Some(of_role(Role::Master));
            }
            Violation::LostAckedBytes { write, .. } | Violation::CompleteWithoutBytes { write, .. } => write,
            _ => return None,
        };
        let Call::Complete { file, .. } = write.call else { return None };

        let gone = Vec::from_iter(record.gone.iter().filter(|gone| gone.block.file() == file));
        let Some(until) = gone.iter().map(|gone| gone.at).max() else { return Some(of_role(Role::Worker)) };
        let members = self.members_named(|name| gone.iter().any(|gone| gone.worker == name));
        Some(Subject { members, from, until, moment: until })
    }

    /// The members that the stall names. Everything else waits for the masters or for the control plane.
    fn stalled(&self, stuck: &Stuck, until: SimTime) -> Subject {
        let text = stuck.to_string();
        let mut members = self.members_named(|name| text.split([' ', '/', '`', ',', ':']).any(|word| word == name));
        if members.is_empty() {
            members.extend(self.cluster.of(Role::Master).chain(self.cluster.of(Role::Control)));
        }
        Subject { members, from: SimTime::ZERO, until, moment: stuck.since }
    }

    /// For the first violation; none if that is no loss and no stall, or if no fault has touched it.
    pub(super) fn touched_table(&self, outcome: &Outcome, record: &RunRecord) -> Option<Table> {
        let subject = match Stuck::of(outcome) {
            Some(stuck) => self.stalled(&stuck, *outcome.violation_times.first()?),
            None => self.lost(outcome.violations.first()?, record)?,
        };

        let mut hits = Vec::new();
        for entry in self.faults.ledger.during(subject.from, subject.until) {
            for member in subject.members.iter().map(|index| &self.cluster.members[*index]) {
                let name = &member.plan.name;
                // A pod may have moved to another host since.
                let is_named = matches!(&entry.effect, Effect::Blocked { member: own, .. } | Effect::JournalDestroyed(own) if own == name);
                if is_named || entry.effect.hits(name, member.host) {
                    hits.push((entry.from, name, &entry.cause.step));
                }
            }
        }

        hits.sort_by_key(|hit| (hit.0.0.abs_diff(subject.moment.0), *hit));
        hits.dedup();
        hits.truncate(LISTED);
        hits.sort();

        let rows = Vec::from_iter(
            hits.into_iter().map(|(at, name, step)| vec![format!("{at:.3} s"), name.clone(), step.clone()]),
        );
        let columns = ["AT", "ON", "FAULT"].map(String::from).into();
        (!rows.is_empty()).then(|| Table { title: TOUCHED.into(), columns, rows })
    }
}
