//! What a restore of volumes excuses: the operations between its snapshot and itself, and no others.
//!
//! Those operations count as ones that nobody knows the outcome of. The history before each restore is also checked as it is,
//! so a violation between the snapshot and the restore is still found.

use stormglass_lab::__private::Restore;
use stormglass_lab::base::SimTime;

use super::calls::{Answer, Recorded, is_ok};
use super::record::Problem;

/// Acknowledged writes that are gone, and whose loss is no violation.
#[derive(Clone)]
pub struct Loss {
    pub text: String,
    /// The hosts that held the writes, and whose settings allow their loss. There is none after a restore.
    pub holders: Vec<String>,
}

impl Loss {
    pub const fn of_restore(text: String) -> Self {
        Self { text, holders: Vec::new() }
    }
}

/// The operations, with the time at which each has ended.
pub struct Timed<'a> {
    pub all: &'a [Recorded],
    pub ends: &'a [SimTime],
}

const fn is_violation(problem: &Problem) -> bool {
    matches!(problem, Problem::Violated(..))
}

impl Timed<'_> {
    /// The history in which the operations that the restores may have undone have no answer, and those after `until` neither.
    fn doubted(&self, restores: &[Restore], until: SimTime) -> Vec<Recorded> {
        let mut all = self.all.to_vec();
        for (one, end) in all.iter_mut().zip(self.ends) {
            let is_doubted = *end > until || restores.iter().any(|restore| restore.may_undo(one.at, *end));
            if is_doubted && one.answer != Some(Answer::Failed) {
                one.answer = None;
                one.returned = u64::MAX;
            }
        }
        all
    }

    /// The acknowledged writes that the restores may have undone.
    pub fn excused_writes(&self, restores: &[Restore]) -> u64 {
        let is_excused = |(one, end): &(&Recorded, &SimTime)| {
            is_ok(one)
                && one.call.action.changes_data()
                && restores.iter().any(|restore| restore.may_undo(one.at, **end))
        };
        self.all.iter().zip(self.ends).filter(is_excused).count() as u64
    }

    /// Sorts the problems of the whole history into those that remain, and the loss that the restores explain, with its evidence.
    pub fn excuse(
        &self,
        problems: Vec<Problem>,
        restores: &[Restore],
        check: impl Fn(&[Recorded]) -> Vec<Problem>,
    ) -> (Vec<Problem>, Option<(String, Vec<usize>)>) {
        let Some(last) = restores.last().filter(|_| problems.iter().any(is_violation)) else { return (problems, None) };

        let mut remaining = Vec::new();
        for (index, restore) in restores.iter().enumerate() {
            remaining.extend(check(&self.doubted(&restores[..index], restore.at)).into_iter().filter(is_violation));
        }
        for problem in check(&self.doubted(restores, SimTime::NEVER)) {
            match problem {
                Problem::Violated(mut finding, evidence) => {
                    finding.text += &format!("\n  {}, so only writes after that snapshot may be lost", last.describe());
                    remaining.push(Problem::Violated(finding, evidence));
                }
                Problem::Undecided(_) => remaining.push(problem),
                Problem::Unchecked(_) => {}
            }
        }

        let mut loss = None;
        for problem in problems {
            match problem {
                Problem::Violated(finding, evidence) => _ = loss.get_or_insert((finding.text, evidence)),
                other => remaining.push(other),
            }
        }
        (remaining, loss)
    }
}
