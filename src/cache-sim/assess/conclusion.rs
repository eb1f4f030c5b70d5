//! What an assessment comes to, in a few sentences.

use std::collections::BTreeMap;

use super::{Failure, Row};
use crate::deployment::kubernetes::MASTER_NOT_EVICTED;

/// Stalls closer together than this are of one group.
const APART_MS: u64 = 5000;
/// With fewer runs, a loss that depends on timing often shows in only one of two configurations.
const ENOUGH_RUNS: usize = 10;

fn seconds(millis: u64) -> String {
    format!("{:.0} s", millis as f64 / 1000.0)
}

/// Says so if the stalls fall into two groups of at least two runs, with a gap between them that is wider than either.
pub(super) fn two_groups(stalls: &[u64]) -> Option<String> {
    let mut sorted = stalls.to_vec();
    sorted.sort_unstable();
    let cut = (1..sorted.len()).max_by_key(|cut| sorted[*cut] - sorted[cut - 1])?;
    let (gap, groups) = (sorted[cut] - sorted[cut - 1], [&sorted[..cut], &sorted[cut..]]);
    let is_group = |group: &&[u64]| group.len() >= 2 && group[group.len() - 1] - group[0] < gap;
    let [low, high] =
        groups.map(|own| format!("{} runs at {} to {}", own.len(), seconds(own[0]), seconds(own[own.len() - 1])));
    (gap >= APART_MS && groups.iter().all(is_group)).then(|| format!("two groups, {low} and {high}"))
}

/// The longer of the median stalls of cold reads and of writes; 0 if the row has [no stalls](has_stalls).
fn median(row: &Row) -> u64 {
    row.reads.iter().chain(&row.writes).map(|spread| spread.median_ms).max().unwrap_or_default()
}

/// Whether a client measured a stall of cold reads or of writes.
pub(super) fn has_stalls(row: &Row) -> bool {
    row.reads.is_some() || row.writes.is_some()
}

/// The failures in which one of two configurations is worse: only it loses data, or it stalls longer by a quarter and by [`APART_MS`].
pub fn comparison(a: &[Row], b: &[Row], [name_of_a, name_of_b]: [&str; 2]) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, own, other) in [(name_of_a, a, b), (name_of_b, b, a)] {
        let both = || own.iter().zip(other).filter(|(own, other)| own.runs > 0 && other.runs > 0);
        let loses = both().filter(|(own, other)| !own.losses.is_empty() && other.losses.is_empty());
        let timed = both().filter(|(own, other)| has_stalls(own) && has_stalls(other));
        let slower = timed.filter(|(own, other)| median(own) >= median(other) + APART_MS.max(median(other) / 4));
        let loses = Vec::from_iter(loses.map(|(own, _)| &*own.name));
        let slower =
            Vec::from_iter(slower.map(|(own, other)| {
                format!("{} ({} against {})", own.name, seconds(median(own)), seconds(median(other)))
            }));

        if !loses.is_empty() {
            lines.push(format!("Only {name} loses data in {}.", loses.join(", ")));
        }
        if !slower.is_empty() {
            let capitalized = name[..1].to_uppercase() + &name[1..];
            lines.push(format!("{capitalized} stalls longer in {}.", slower.join(", ")));
        }
    }
    lines.extend(lines.is_empty().then(|| "They lose data in the same failures, and stall about as long.".into()));
    let few = a.iter().chain(b).any(|row| (1..ENOUGH_RUNS).contains(&row.runs));
    lines.extend(
        few.then(|| format!("With fewer than {ENOUGH_RUNS} runs of a failure, this may be chance; add --seeds.")),
    );
    lines
}

/// The worst stall, what is lost, and what to change. `writes` tells whether any client wrote, and `cache` what ran.
pub(super) fn of(rows: &[Row], writes: bool, cache: &str) -> Vec<String> {
    let measured = || rows.iter().filter(|row| row.runs > 0);
    // These two stall for as long as they last.
    let lasts = |row: &&Row| [Failure::FUSE_CRASH, Failure::STORE_OUTAGE].contains(&&*row.name);
    let timed = || measured().filter(|row| has_stalls(row));
    let worst = timed().filter(|row| !lasts(row)).max_by_key(|row| median(row));
    let stuck = measured().filter(|row| row.reads.iter().chain(&row.writes).any(|spread| spread.unrecovered > 0));
    let mut lines = Vec::from_iter(stuck.map(|row| format!("After {}, some clients never recover.", row.name)));

    let apart = Vec::from_iter(timed().filter(lasts).map(|row| &*row.name)).join(" and ");
    let apart = if apart.is_empty() { apart } else { format!(" That leaves out {apart}.") };
    lines.extend(worst.map(|row| {
        format!(
            "The longest median stall of cold reads or writes is {}, in {} ({}).{apart}",
            seconds(median(row)),
            row.name,
            row.about
        )
    }));
    lines.extend(timed().filter(lasts).map(|row| {
        let end = if row.name == Failure::FUSE_CRASH {
            "it lasts until the pod has a new mount"
        } else {
            "it can last as long as the failure"
        };
        format!("In {} the median stall is {}; {end}.", row.name, seconds(median(row)))
    }));
    for row in measured() {
        if !has_stalls(row) {
            lines.push(format!("In {} no client made a call during the failure; add --clients.", row.name));
        }
        if row.notes.iter().any(|note| note.ends_with(MASTER_NOT_EVICTED)) {
            lines.push(format!(
                "In {} a master tolerated the taint and was not evicted. If its toleration has `tolerationSeconds`, a longer \
                 --for shows the eviction.",
                row.name
            ));
        }
    }
    let mut advice: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    measured()
        .for_each(|row| row.losses.iter().for_each(|lost| advice.entry(&lost.cause).or_default().push(&row.name)));
    let (lossy, all) = (measured().filter(|row| !row.losses.is_empty()).count(), measured().count());
    lines.extend(match (lossy, writes) {
        _ if all == 0 => None,
        (0, true) => Some(format!("{cache} keeps all data in the failures that were run.")),
        (_, true) => Some(format!("{cache} loses data in {lossy} of {all} failures.")),
        (0, false) => Some("Nobody writes, so the under-stores have all data, and no failure loses any.".into()),
        (_, false) => Some(format!("The journal is lost in {lossy} of {all} failures, but no file is: nobody writes.")),
    });
    lines.extend(advice.into_iter().filter(|_| writes).map(|(cause, names)| format!("{}: {cause}.", names.join(", "))));
    let failed = Vec::from_iter(rows.iter().filter(|row| row.failures().next().is_some()).map(|row| &*row.name));
    lines.extend((!failed.is_empty()).then(|| format!("The assessment fails for {}.", failed.join(", "))));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_that_nobody_measured_is_not_called_zero() {
        let row = Row { name: "zone-loss".into(), runs: 1, ..Row::default() };

        let said = of(&[row], false, "The model").join(" ");

        assert!(said.contains("In zone-loss no client made a call") && !said.contains("0 s"), "{said}");
    }

    #[test]
    fn two_groups_need_a_wide_gap_and_two_runs_each() {
        for (stalls, want) in [
            (&[22, 51, 20, 55, 25][..], Some("two groups, 3 runs at 20 s to 25 s and 2 runs at 51 s to 55 s")),
            (&[20, 22, 25, 55], None),
            (&[10, 20, 30, 41, 50, 60], None),
            (&[20, 20, 23, 23], None),
            (&[], None),
        ] {
            assert_eq!(
                two_groups(&Vec::from_iter(stalls.iter().map(|stall| stall * 1000))).as_deref(),
                want,
                "{stalls:?}"
            );
        }
    }
}
