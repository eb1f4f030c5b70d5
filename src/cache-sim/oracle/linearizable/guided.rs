//! A first guess that spares most searches: each unknown outcome takes effect where the masters' journal has it.
//!
//! The journal only proposes an order. The model checks that order as it would any other, and a wrong one leads to the search.

use std::collections::BTreeMap;

use stormglass_cache::wire::OpId;

use super::order::Sorted;
use super::search::{Placing, Window, window};
use crate::oracle::evidence::{Import, Run};
use crate::oracle::model::Model;
use crate::oracle::record::Setup;

/// The journal index at which each change was seen to take effect.
pub fn journaled(run: Run<'_>) -> BTreeMap<OpId, u64> {
    let mut indexes = BTreeMap::new();
    for entry in run.masters.iter().flat_map(|master| &master.log) {
        if let Some(change) = entry.carried_out.filter(|change| change.took_effect) {
            indexes.insert(change.op, entry.id.index);
        }
    }
    indexes
}

/// The journal's order, if it keeps real time and explains every answer.
pub fn replay(
    sorted: &Sorted<'_>,
    setup: &Setup,
    imports: &[&Import],
    journaled: &BTreeMap<OpId, u64>,
) -> Option<Placing> {
    // Each change that took effect: its index, the answer that it precedes, and itself.
    let mut changes = Vec::new();
    for (ordinal, op) in &sorted.floating {
        let Some(&index) = journaled.get(&op.op) else { continue };
        let position = sorted.placed.partition_point(|answer| answer.index < index);
        if !window(op, sorted, Window::AnyTime).contains(&position) {
            return None;
        }
        changes.push((index, position, *ordinal, *op));
    }
    changes.sort_by_key(|(index, ..)| *index);

    let mut model = Model::new(setup);
    let mut effects = Vec::new();
    let mut changes = changes.into_iter().peekable();
    for (position, answer) in sorted.placed.iter().enumerate() {
        while let Some((.., ordinal, op)) = changes.next_if(|(_, before, ..)| *before == position) {
            if model.try_apply(&op.call, ordinal) {
                effects.push((position, ordinal));
            }
        }

        if answer.op.client == super::IMPORT {
            model.import(imports[answer.op.op.seq as usize]);
        } else {
            model.step(&answer.op.call, answer.ordinal, answer.index, answer.answer).ok()?;
        }
    }
    Some(Placing::Found { steps: (sorted.placed.len() + effects.len()) as u64, effects })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::history::{Answer, Refusal};
    use crate::oracle::linearizable::order;
    use crate::oracle::testing::{History, seen};

    /// Whether the journal explains that `/f` is missing at index 1 and there at index 3, if its create began at that time.
    fn is_explained(invoked: u64, index: Option<u64>) -> bool {
        let mut history = History::default();
        history.create("/f").span(invoked, invoked + 1);
        history.stat("/f").span(10, 11).acked_with(1, Answer::Refused(Refusal::NotFound));
        history.stat("/f").span(20, 21).acked_with(3, Answer::Info(seen("/f", 5, false)));

        let journaled = index.map(|index| (history.ops[0].op, index)).into_iter().collect();
        replay(&order::sort(history.ops.iter()), &Setup::default(), &[], &journaled).is_some()
    }

    #[test]
    fn only_an_order_that_fits_the_answers_and_real_time_is_accepted() {
        assert!(is_explained(0, Some(2)));
        assert!(is_explained(0, Some(3)));

        for wrong in [None, Some(1), Some(4)] {
            assert!(!is_explained(0, wrong), "{wrong:?}");
        }
        assert!(!is_explained(30, Some(2)), "the file was seen before a client asked for it");
    }
}
