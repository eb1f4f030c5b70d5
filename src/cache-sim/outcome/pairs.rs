//! Which features and faults have met in one run. A bug that needs two of them cannot be found until they do.

use std::collections::{BTreeMap, BTreeSet};

use super::record::Record;
use crate::scenario::features::{ALTERNATIVES, named_by};

#[derive(Debug, Default)]
pub struct Pairs {
    /// For each feature, the features and the faults with an effect that a run had beside it.
    met: BTreeMap<String, BTreeSet<String>>,
    /// What the runs of each scenario had in all.
    by_scenario: BTreeMap<String, BTreeSet<String>>,
}

/// What a feature never met.
#[derive(Debug, PartialEq, Eq)]
pub struct Unmet<'a> {
    pub feature: &'a str,
    /// One scenario had both, in different runs.
    pub in_one_scenario: Vec<&'a str>,
    /// No scenario had both.
    pub elsewhere: Vec<&'a str>,
}

impl Pairs {
    pub fn add(&mut self, run: &Record) {
        let features = run.reached.keys().filter_map(|marker| named_by(marker));
        let faults = run.faults.iter().filter(|(_, (_, acted))| *acted > 0).map(|(kind, _)| kind.as_str());
        let all: Vec<String> = features.clone().chain(faults).map(String::from).collect();

        for feature in features {
            self.met.entry(feature.into()).or_default().extend(all.iter().cloned());
        }
        self.by_scenario.entry(run.scenario.clone()).or_default().extend(all);
    }

    /// Each pair once, without those that exclude each other.
    pub fn unmet(&self) -> Vec<Unmet<'_>> {
        let all: BTreeSet<&str> = self.by_scenario.values().flatten().map(String::as_str).collect();

        let mut found = Vec::new();
        for (feature, met) in &self.met {
            let feature = feature.as_str();
            let is_listed_earlier = |other: &str| other < feature && self.met.contains_key(other);
            let excludes =
                |other: &str| ALTERNATIVES.iter().any(|group| group.contains(&feature) && group.contains(&other));
            let shares_a_scenario =
                |other: &&str| self.by_scenario.values().any(|had| had.contains(feature) && had.contains(*other));

            let others = all
                .iter()
                .copied()
                .filter(|other| !met.contains(*other) && !is_listed_earlier(other) && !excludes(other));
            let (in_one_scenario, elsewhere): (Vec<_>, Vec<_>) = others.partition(shares_a_scenario);
            if !in_one_scenario.is_empty() || !elsewhere.is_empty() {
                found.push(Unmet { feature, in_one_scenario, elsewhere });
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::tests::sample;

    #[test]
    fn a_feature_meets_a_fault_only_if_that_acts_in_the_same_run() {
        let mut pairs = Pairs::default();
        for (scenario, feature, fault, acted) in [
            ("a", "THROUGH on hosts", "kill", 1),
            ("a", "THROUGH on Kubernetes", "freeze", 0),
            ("a", "MUST_CACHE on hosts", "freeze", 1),
            ("a", "MUST_CACHE on hosts", "kill", 1),
            ("b", "MUST_CACHE on Kubernetes", "drain", 1),
        ] {
            let reached = [(format!("feature: {feature}"), 1)].into();
            pairs.add(&Record {
                reached,
                faults: [(fault.into(), (1, acted))].into(),
                ..Record::of(scenario, &sample(), false)
            });
        }

        assert_eq!(
            pairs.unmet(),
            [Unmet { feature: "THROUGH", in_one_scenario: vec!["freeze"], elsewhere: vec!["drain"] }]
        );
    }
}
