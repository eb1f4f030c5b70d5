//! A set of byte offsets, kept as ranges that neither overlap nor touch.

use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Debug, Clone, Default)]
pub(super) struct Ranges {
    /// The end of each range, by its start.
    ends: BTreeMap<usize, usize>,
    total: usize,
}

/// The offsets that are in both ranges.
pub(super) fn overlap(one: &Range<usize>, other: &Range<usize>) -> Range<usize> {
    let start = one.start.max(other.start);
    start..one.end.min(other.end).max(start)
}

/// The numbers of the sectors or pages of this size that a range touches.
pub(super) fn units(range: &Range<usize>, size: usize) -> Range<usize> {
    if range.is_empty() { 0..0 } else { range.start / size..range.end.div_ceil(size) }
}

impl Ranges {
    pub const fn total(&self) -> usize {
        self.total
    }

    /// The parts of the set that lie in `range`, in order.
    pub fn within(&self, range: Range<usize>) -> impl Iterator<Item = Range<usize>> {
        let first = self.ends.range(..=range.start).next_back().map_or(range.start, |(start, _)| *start);
        let near = self.ends.range(first..range.end.max(first));

        near.map(move |(start, end)| overlap(&(*start..*end), &range)).filter(|part| !part.is_empty())
    }

    /// The end of the longest prefix of `range` that adds at most `free` offsets to the set.
    pub fn fitting_end(&self, range: Range<usize>, free: usize) -> usize {
        let mut end = range.start.saturating_add(free);
        for part in self.within(range.clone()) {
            if part.start <= end {
                end = end.saturating_add(part.len());
            }
        }
        end.min(range.end)
    }

    pub fn insert(&mut self, mut range: Range<usize>) {
        if range.is_empty() {
            return;
        }

        while let Some((&start, &end)) = self.ends.range(..=range.end).next_back()
            && end >= range.start
        {
            self.ends.remove(&start);
            self.total -= end - start;
            range = range.start.min(start)..range.end.max(end);
        }

        self.total += range.len();
        self.ends.insert(range.start, range.end);
    }

    pub fn remove(&mut self, range: Range<usize>) {
        while let Some((&start, &end)) = self.ends.range(..range.end).next_back()
            && !overlap(&(start..end), &range).is_empty()
        {
            self.ends.remove(&start);
            self.total -= end - start;
            self.insert(start..range.start);
            self.insert(range.end..end);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ranges_are_a_set(changes in prop::collection::vec((any::<bool>(), 0..40usize, 0..12usize), 0..20), free in 0..9usize) {
            let mut ranges = Ranges::default();
            let mut model = BTreeSet::new();

            for (inserts, start, len) in changes {
                let range = start..start + len;
                let first_too_many = range.clone().filter(|at| !model.contains(at)).nth(free);
                prop_assert_eq!(ranges.fitting_end(range.clone(), free), first_too_many.unwrap_or(range.end));

                if inserts {
                    model.extend(range.clone());
                    ranges.insert(range);
                } else {
                    model.retain(|at| !range.contains(at));
                    ranges.remove(range);
                }
                prop_assert!(ranges.within(0..usize::MAX).flatten().eq(model.iter().copied()));
                prop_assert_eq!(ranges.total(), model.len());
            }
        }
    }
}
