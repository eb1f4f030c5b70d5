//! The result of one oracle: each fact is checked, violated, or skipped with a reason.

use std::ops::{Deref, DerefMut};

use super::coverage::{Fraction, Loss, LossKind, Reason, Skipped};
use super::evidence::{Evidence, Run};
use super::fault_ledger::Entry;
use super::judge::Finding;
use super::record::RunRecord;

#[derive(Debug, Default)]
pub(super) struct Tally {
    pub finding: Finding,
    pub skipped: Skipped,
    pub losses: Vec<Loss>,
    pub files: Fraction,
    pub operations: Fraction,
}

impl Tally {
    pub fn skip(&mut self, reason: Reason) {
        self.skip_many(reason, 1);
    }

    pub fn skip_many(&mut self, reason: Reason, facts: usize) {
        if facts > 0 {
            *self.skipped.entry(reason).or_default() += facts as u64;
        }
    }

    /// Skips data whose last copy `by` destroyed. It is a loss unless the user asked for that.
    pub fn destroyed(&mut self, kind: LossKind, what: String, by: &Entry) {
        if by.cause.discards {
            return self.skip(Reason::DeletedByUser);
        }
        self.skip(Reason::CopiesDestroyed);
        self.losses.push(Loss { kind, what, fault: by.cause.step.clone(), at: by.from });
    }

    /// The sum of both.
    pub fn and(mut self, other: Self) -> Self {
        self.finding.checks += other.finding.checks;
        self.finding.violations.extend(other.finding.violations);
        self.finding.notes.extend(other.finding.notes);
        other.skipped.into_iter().for_each(|(reason, facts)| self.skip_many(reason, facts as usize));
        self.losses.extend(other.losses);
        self.files += other.files;
        self.operations += other.operations;
        self
    }
}

/// What an oracle finds in a record without further evidence.
pub(super) fn alone(record: &RunRecord, oracle: fn(Run<'_>) -> Tally) -> Finding {
    let Tally { mut finding, losses, .. } = oracle(Run::new(record, &Evidence::of(record)));
    finding.notes.extend(losses.iter().map(ToString::to_string));
    finding
}

impl From<Finding> for Tally {
    fn from(finding: Finding) -> Self {
        Self { finding, ..Self::default() }
    }
}

impl Deref for Tally {
    type Target = Finding;

    fn deref(&self) -> &Finding {
        &self.finding
    }
}

impl DerefMut for Tally {
    fn deref_mut(&mut self) -> &mut Finding {
        &mut self.finding
    }
}
