//! A history in the HTML report, for checks other than linearizability.

use std::fmt::Debug;

pub use super::search::linearize;
use super::{History, NoOrder, Notes};
use crate::markers::{self, LostWrite};

/// Shows the operations, with those that have no order as the proof of a violation.
pub fn show_history<C: Clone + Debug, A: Clone + Debug>(history: &History<C, A>, wrong: Option<&NoOrder<C, A>>) {
    history.0.read(|own| super::report(own, wrong, super::debug));
}

/// Marks the operations with these indexes as the proof of a violation. The report opens at the first one's answer.
/// Call it right after [`show_history`].
pub fn mark_evidence<C, A>(history: &History<C, A>, indexes: &[usize]) {
    history.0.read(|own| mark(own, indexes));
}

/// The operations with these indexes as a lost write; none unless the write was answered.
pub fn lost_write<C: Debug, A>(history: &History<C, A>, write: usize, read: Option<usize>) -> Option<LostWrite> {
    history.0.read(|own| own.lost_write(write, read))
}

fn mark<C, A>(own: &Notes<C, A>, indexes: &[usize]) {
    let answered = indexes.iter().find(|index| own.operations[**index].answer.is_some());
    let with_answers = indexes.iter().filter(|index| own.operations[**index].answer.is_some());
    let last_answer = with_answers.map(|index| own.places[*index].1).max();

    markers::with(|notes| {
        notes.last_evidence = notes.last_evidence.or(last_answer);
        notes.contradiction = notes.contradiction.or(answered.map(|index| own.places[*index].1));

        if let Some(shown) = &mut notes.operations {
            let first = shown.len() - own.operations.len();
            for index in indexes {
                shown[first + index].evidence = true;
            }
        }
    });
}
