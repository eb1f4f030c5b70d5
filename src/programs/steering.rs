//! Steers a hunt away from a failure that it has saved, so that a shallow bug does not end most runs.
//!
//! A seed keeps its storm. The hunt only leaves out most seeds whose storms have the kind of fault that the failure needs.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_lab::__private::Planned;

/// A failure must have come so often before its kind of fault is known.
const FEWEST_FAILURES: u64 = 3;
/// Of the seeds with an avoided kind, one in so many still runs. That kind may show other bugs too.
const STILL_RUNS_ONE_IN: u64 = 4;

/// A crash at a disk call counts as that crash.
pub fn kinds_of(steps: &[Planned]) -> impl Iterator<Item = &'static str> {
    steps.iter().filter_map(Planned::act).map(|act| act.kind.name.trim_end_matches("_at_disk_call"))
}

#[derive(Default)]
pub struct Steering {
    runs: u64,
    /// By kind: the runs that had it.
    runs_with: BTreeMap<&'static str, u64>,
    /// By signature: how many runs had it, and the kinds that all of them had.
    failures: BTreeMap<String, (u64, BTreeSet<&'static str>)>,
}

impl Steering {
    pub fn learn(&mut self, kinds: BTreeSet<&'static str>, signature: Option<String>) {
        self.runs += 1;
        for kind in &kinds {
            *self.runs_with.entry(kind).or_default() += 1;
        }

        if let Some(signature) = signature {
            let (count, common) = self.failures.entry(signature).or_insert_with(|| (0, kinds.clone()));
            *count += 1;
            common.retain(|kind| kinds.contains(kind));
        }
    }

    pub fn avoided_kinds(&self, seed: u64) -> BTreeSet<String> {
        if seed.is_multiple_of(STILL_RUNS_ONE_IN) {
            return BTreeSet::new();
        }

        let mut avoided = BTreeSet::new();
        for (count, common) in self.failures.values().filter(|(count, _)| *count >= FEWEST_FAILURES) {
            // The rarest kind explains the failure best. It is worth avoiding if it often fails, and if other storms exist.
            let rarest = common.iter().map(|kind| (self.runs_with[kind], *kind)).min();
            let is_worth = |(runs, _): &(u64, &str)| 4 * count >= *runs && 10 * runs < 9 * self.runs;
            avoided.extend(rarest.filter(is_worth).map(|(_, kind)| kind.to_owned()));
        }
        avoided
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_kind_that_a_repeated_failure_needs_is_avoided_and_not_in_every_seed() {
        let mut steering = Steering::default();
        steering.learn(["kill"].into(), None);
        steering.learn(["freeze"].into(), Some("rare".into()));

        for other in ["kill", "freeze", "kill"] {
            assert!(steering.avoided_kinds(1).is_empty());
            steering.learn(["power_loss", other].into(), Some("torn".into()));
        }
        assert_eq!(steering.avoided_kinds(1), ["power_loss".to_owned()].into());
        assert!(steering.avoided_kinds(4).is_empty());
    }
}
