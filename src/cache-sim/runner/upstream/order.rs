//! One run on real Alluxio, as a hunt or a user asks for it.

use serde_json::json;

use crate::driver::{Input, Small};
use crate::scenario::{ExpectedVerdict, Scenario, Span, Spec};
use crate::storm;

pub struct Order {
    pub(super) scenario: Scenario,
    /// What the seed has made of the scenario, if that has a storm or the input varies it.
    drawn: Option<Scenario>,
    pub input: Input,
    /// The spin loops that it cuts.
    pub cuts: Vec<u64>,
}

impl Order {
    /// A canary is a calm run.
    ///
    /// # Errors
    /// Why the input makes no valid plan of the scenario.
    pub fn new(scenario: &Scenario, input: Input, cuts: Vec<u64>) -> Result<Self, String> {
        let small = if input.is_canary { Some(&Small::Calm {}) } else { input.small.as_ref() };

        let drawn = match small {
            Some(small) => Some(storm::small_plan(scenario, input.seed, small)?),
            None => storm::varied(scenario, input.seed, input.branches()).map_err(|why| why.to_string())?,
        };
        Ok(Self { scenario: scenario.clone(), drawn, input, cuts })
    }

    pub fn plan(&self) -> &Scenario {
        self.drawn.as_ref().unwrap_or(&self.scenario)
    }

    pub(super) const fn is_drawn(&self) -> bool {
        self.drawn.is_some()
    }

    /// All that a run depends on until its first step. Orders that agree in it can share one boot.
    pub fn boot(&self) -> String {
        let plan = self.plan();

        let mut spec = Spec { steps: Vec::new(), seed: None, verdict: ExpectedVerdict::Pass, ..plan.spec.clone() };
        spec.name.clear();
        spec.about.clear();
        spec.known = Default::default();
        spec.limits.time = Span::default();
        spec.workload.tail = Span::default();
        spec.parameters.fault_wait = None;

        json!([storm::boot_seed(self.input.seed), spec, plan.files, plan.upstream]).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Seed;
    use crate::scenario::{Fault, Step, Target, load};

    fn order(seed: u64, small: Small) -> Order {
        let manifests = include_bytes!("../../../../examples/alluxio/manifests/three-masters.yaml");
        let text = include_str!("../../../../examples/alluxio/storm.yaml");
        let scenario = load::parse_for("storm.yaml", text.into(), &|_| Ok(manifests.to_vec()), Some("alluxio"));

        Order::new(&scenario.unwrap(), Input { small: Some(small), ..Input::new(0, Seed(seed)) }, Vec::new()).unwrap()
    }

    fn faults_of(order: &Order) -> Vec<Fault> {
        let fault = |step: &Step| match step {
            Step::Fault(fault) => Some(fault.clone()),
            Step::Moment(moment) => moment.then.as_deref().cloned(),
            _ => None,
        };
        order.plan().spec.steps.iter().filter_map(fault).collect()
    }

    #[test]
    fn most_short_storms_begin_with_a_fault_of_the_leader() {
        let mut deposing = 0;

        for seed in 0..100 {
            let faults = faults_of(&order(seed, Small::Storm {}));

            assert!((1..=2).contains(&faults.len()), "{seed}: {faults:?}");
            assert!(faults.iter().all(|fault| !fault.to_string().contains("data.example.org")), "{faults:?}");
            deposing += u32::from(faults[0].target().0 == [Target::Leader]);
        }
        assert!(deposing >= 65, "{deposing}");
    }

    #[test]
    fn the_runs_of_64_seeds_share_their_boot() {
        let boot = order(0, Small::Calm {}).boot();

        for seed in 1..64 {
            assert_eq!(order(seed, Small::Storm {}).boot(), boot, "{seed}");
        }
        assert_ne!(order(64, Small::Storm {}).boot(), boot);
    }
}
