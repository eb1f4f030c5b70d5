//! Where an operator is most likely to go wrong: around its deletions, and when it misses a change or sees it late.
//!
//! The rules know no operator. They follow the three kinds of bug in the list of the Sieve project: an intermediate state,
//! a stale state, and an unobserved state.

use std::collections::BTreeMap;

use super::harm::Harm;

/// An object that an operator deletes may be back after the next change, or after the one that follows.
const CHANGES_AFTER_DELETION: usize = 2;

/// What one pod does or meets under the load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Happening<'a> {
    /// The scenario changes an object of this resource.
    Change(&'a str),
    /// The pod hears of an object of this resource.
    Event(&'a str),
    Write,
    Deletion,
}

/// A restart with a view of the past. The numbers are places of lines.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct StaleView<'a> {
    /// The write after which the pod restarts.
    pub at: usize,
    /// The pod then sees the state before this line.
    pub before: usize,
    /// The one resource that lags, if the others do not.
    pub only: Option<&'a str>,
}

#[derive(Default)]
pub(super) struct WeakSpots<'a> {
    /// By line: the faults to try before all others.
    pub urgent: BTreeMap<usize, Vec<Harm>>,
    /// By the line of an event that tells of a change: the line of the next change of that resource.
    pub next_changes: BTreeMap<usize, usize>,
    pub views: Vec<StaleView<'a>>,
}

/// A happening, after the place of its line.
type Line<'a> = (usize, Happening<'a>);

const fn is_write((_, happening): &Line<'_>) -> bool {
    matches!(happening, Happening::Write | Happening::Deletion)
}

/// The last write before the line `too_late`, or else the last write of all.
fn last_write(lines: &[Line<'_>], too_late: usize) -> Option<usize> {
    let places = || lines.iter().filter(|line| is_write(line)).map(|(place, _)| *place);
    places().rfind(|place| *place < too_late).or_else(|| places().next_back())
}

impl<'a> WeakSpots<'a> {
    /// Adds those of one pod. From the line `too_late` on, the faults end before a restarted pod has acted.
    pub fn add(&mut self, lines: &[Line<'a>], too_late: usize) {
        self.add_deletions(lines);
        self.add_missed_changes(lines);

        // Each phase begins with a change, and has the work that this change causes.
        let phases = Vec::from_iter(lines.chunk_by(|_, (_, next)| !matches!(next, Happening::Change(_))));
        for (index, phase) in phases.iter().enumerate() {
            let Some(end) = last_write(phase, too_late) else { continue };
            let mut changed = None;
            if let (before, Happening::Change(resource)) = phase[0] {
                changed = Some(resource);
                self.views.push(StaleView { at: end, before, only: changed });
            }

            // A deletion by name hits the object that has that name now. Among deletions in a row, the first one stands
            // for all.
            let later_ends = phases[index + 1..].iter().filter_map(|later| last_write(later, too_late));
            let ends = Vec::from_iter([end].into_iter().chain(later_ends.take(CHANGES_AFTER_DELETION)));
            let writes = Vec::from_iter(phase.iter().filter(|line| is_write(line)));

            for alike in writes.chunk_by(|(_, one), (_, next)| one == next) {
                let (before, Happening::Deletion) = *alike[0] else { continue };
                for at in ends.iter().copied().filter(|at| *at > before) {
                    self.views.push(StaleView { at, before, only: None });

                    // With old versions of all objects, a conflict may stop the operator before its deletion.
                    if changed.is_some() && at != end {
                        self.views.push(StaleView { at, before, only: changed });
                    }
                }
            }
        }
    }

    /// An interruption there leaves an object deleted, and the work beside that deletion undone.
    fn add_deletions(&mut self, lines: &[Line<'a>]) {
        let writes = Vec::from_iter(lines.iter().filter(|line| is_write(line)));

        for (index, (place, happening)) in writes.iter().enumerate() {
            let mut neighbours = writes.iter().take(index + 2).skip(index.saturating_sub(1));

            if *happening == Happening::Deletion {
                self.urgent.insert(*place, vec![Harm::Kill, Harm::LostAnswer]);
            } else if neighbours.any(|(_, other)| *other == Happening::Deletion) {
                self.urgent.insert(*place, vec![Harm::Kill]);
            }
        }
    }

    /// A pod whose watch stalls from one change to the next never sees the state between them.
    fn add_missed_changes(&mut self, lines: &[Line<'a>]) {
        for (index, (_, happening)) in lines.iter().enumerate() {
            let Happening::Change(resource) = *happening else { continue };
            let next = |wanted| lines[index + 1..].iter().find(|(_, own)| *own == wanted).map(|(place, _)| *place);

            if let Some(event) = next(Happening::Event(resource))
                && let Some(change) = next(Happening::Change(resource)).filter(|change| *change > event)
            {
                self.urgent.insert(event, vec![Harm::Stall]);
                self.next_changes.insert(event, change);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Happening::{Change, Deletion, Event, Write};
    use super::*;

    fn spots_of(happenings: &[Happening<'static>]) -> WeakSpots<'static> {
        let mut spots = WeakSpots::default();
        spots.add(&Vec::from_iter(happenings.iter().copied().enumerate()), 6);
        spots
    }

    #[test]
    fn a_deletion_is_seen_again_once_a_later_change_has_been_carried_out() {
        let spots = spots_of(&[Change("stores"), Write, Deletion, Deletion, Change("stores"), Write, Write]);
        let view = |at, before, only| StaleView { at, before, only };

        assert_eq!(
            spots.views,
            [
                view(3, 0, Some("stores")),
                view(3, 2, None),
                view(5, 2, None),
                view(5, 2, Some("stores")),
                view(5, 4, Some("stores"))
            ]
        );
    }

    #[test]
    fn only_a_deletion_and_its_neighbours_are_interrupted_first() {
        let spots = spots_of(&[Write, Write, Event("pods"), Deletion, Write, Write]);
        assert_eq!(Vec::from_iter(spots.urgent.into_keys()), [1, 3, 4]);
    }

    #[test]
    fn a_watch_stalls_only_where_another_change_follows() {
        let spots = spots_of(&[Change("stores"), Event("pods"), Event("stores"), Change("stores"), Event("stores")]);

        assert_eq!(spots.urgent, BTreeMap::from([(2, vec![Harm::Stall])]));
        assert_eq!(spots.next_changes, BTreeMap::from([(2, 3)]));
    }
}
