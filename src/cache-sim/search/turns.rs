//! The order of the storms in a hunt.
//!
//! A storm on Kubernetes costs about twice as much as one on hosts, and its cache gets less done. A restore excuses many losses. So both get fewer turns.

use crate::scenario::Scenario;

/// The turns of any other storm for each turn of those.
const TURNS: usize = 3;

/// A shard takes every n-th turn. The order repeats after a prime number of turns, so that each shard meets every storm.
const PERIOD: usize = 1009;

/// The order, as places in `storms`.
pub(super) fn order(storms: &[Scenario]) -> Vec<usize> {
    let is_rare = |place: &usize| {
        let spec = &storms[*place].spec;
        spec.kubernetes.is_some() || spec.storm.as_ref().is_some_and(|storm| storm.vary.restores)
    };

    let (rare, frequent): (Vec<_>, Vec<_>) = (0..storms.len()).partition(is_rare);
    fill_period(&interleave(&frequent, &rare))
}

fn fill_period(round: &[usize]) -> Vec<usize> {
    round.iter().copied().cycle().take(PERIOD.max(round.len())).collect()
}

/// Spreads both kinds of storm evenly over a round.
fn interleave(frequent: &[usize], rare: &[usize]) -> Vec<usize> {
    let repeated = frequent.repeat(TURNS);
    let mut round = Vec::new();
    let mut taken = 0;

    for (storm, count) in rare.iter().zip(1..) {
        let due = (repeated.len() * count).div_ceil(rare.len());
        round.extend(&repeated[taken..due]);
        round.push(*storm);
        taken = due;
    }
    round.extend(&repeated[taken..]);
    round
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_meets_every_storm() {
        let round = Vec::from_iter(0..16);
        let order = fill_period(&round);

        for shards in 1..=64 {
            let own = Vec::from_iter(order.iter().cycle().step_by(shards).take(PERIOD));
            assert!(round.iter().all(|storm| own.contains(&storm)), "{shards}");
        }
    }

    #[test]
    fn every_storm_has_its_turns() {
        assert_eq!(interleave(&[0, 1], &[7, 8, 9]), [0, 1, 7, 0, 1, 8, 0, 1, 9]);
        assert_eq!(interleave(&[0, 1], &[]), [0, 1, 0, 1, 0, 1]);
        assert_eq!(interleave(&[], &[7, 8]), [7, 8]);
    }
}
