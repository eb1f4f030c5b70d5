//! Names that a store still has, and that the masters have forgotten in a restore.

use super::copies::names;
use super::evidence::{Import, ImportKind, Run};
use super::model::within;
use super::{Call, Operation};
use crate::base::SimTime;

/// Whether an earlier incarnation may have left something in the store that is in the way of the name that this operation makes.
pub(super) fn meets_forgotten_name(run: Run<'_>, op: &Operation) -> bool {
    // The operation itself has moved nothing.
    let just_before = SimTime(op.invoked.0.saturating_sub(1));
    made_name(op).is_some_and(|wanted| may_be_occupied(run, wanted, just_before))
}

/// Whether a client of an earlier incarnation made `path`, a name below it or a file above it.
pub(super) fn may_be_occupied(run: Run<'_>, path: &str, at: SimTime) -> bool {
    let Some(begun) = run.lives.iter().rfind(|life| **life <= at) else { return false };

    // What is in the way moves with its directory.
    let places: Vec<String> = names(run, path, at).map(|(name, _)| name).collect();

    let is_in_the_way = |earlier: &Operation| {
        let Some(made) = made_name(earlier) else { return false };
        let may_be_a_file = !matches!(earlier.call, Call::Mkdir { .. });
        places.iter().any(|place| within(made, place) || may_be_a_file && within(place, made))
    };
    let may_hold = |earlier: &&Operation| earlier.acked_change() || earlier.answer().is_none();
    run.record.history.iter().filter(|earlier| earlier.invoked < *begun).filter(may_hold).any(is_in_the_way)
}

/// Whether the incarnation of this time had a directory at `path`, under this name or an earlier one.
pub(super) fn was_a_directory(run: Run<'_>, path: &str, at: SimTime) -> bool {
    let begun = run.lives.iter().copied().rfind(|life| *life <= at).unwrap_or_default();

    names(run, path, at).take_while(|(_, until)| *until >= begun).any(|(name, until)| {
        let restores = |import: &Import| match &import.kind {
            ImportKind::Restore { entries, .. } => entries.iter().any(|entry| entry.dir && entry.path == name),
            _ => false,
        };
        let makes = |op: &Operation| {
            let may_hold = op.acked_change() || op.answer().is_none();
            may_hold && matches!(&op.call, Call::Mkdir { path: made, .. } if within(made, &name))
        };

        let span = begun..=until;
        run.imports().any(|import| span.contains(&import.at) && restores(import))
            || run.record.history.iter().any(|op| span.contains(&op.invoked) && makes(op))
    })
}

fn made_name(op: &Operation) -> Option<&str> {
    match &op.call {
        Call::Create { path } | Call::Mkdir { path, .. } | Call::Rename { to: path, .. } => Some(path),
        _ => None,
    }
}
