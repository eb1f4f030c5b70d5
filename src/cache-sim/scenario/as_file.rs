//! Changes that turn a scenario into the plan of one run, and the file that holds the result.

use serde_json::Value;
use stormglass_planted::Bugs;

use super::planted::PlantedBugs;
use super::profile::Profile;
use super::{ExpectedVerdict, Scenario, Spec, text};
use crate::base::Seed;

/// `by_budget` for a file that has a `seed` and is not the plan of a storm.
pub(super) const AS_WRITTEN: &str = "by_budget_as_written";

impl Scenario {
    /// Whether it is a storm's plan, which calms the world at the heal and has a storm's limits.
    pub(crate) fn is_storm(&self) -> bool {
        self.spec.is_plan() && !self.is_as_written
    }

    /// Writes the seed into the scenario, which is then judged as before.
    pub const fn pin_seed(&mut self, seed: Seed) {
        if self.spec.storm.is_none() && self.spec.seed.is_none() {
            self.is_as_written = true;
        }
        self.spec.seed = Some(seed);
    }

    /// The upstream release that the cache behaves like.
    pub(crate) const fn profile(&self) -> Option<Profile> {
        self.spec.profile
    }

    /// The planted bugs, if it has any.
    pub fn bugs(&self) -> Option<Bugs> {
        self.spec.planted.map(|planted| planted.0)
    }

    /// Replaces the planted bugs, if any are given.
    pub const fn plant(&mut self, bugs: Option<Bugs>) {
        if let Some(bugs) = bugs {
            self.spec.planted = Some(PlantedBugs(bugs));
        }
    }

    /// A variant of its spec as data.
    pub(crate) fn value_with(&self, spec: &Spec) -> Value {
        let mut value = text::value(spec);
        if self.upstream.is_some() {
            self.keep_written_cache_parameters(&mut value);
        }
        if spec.verdict == ExpectedVerdict::ByBudget && self.is_as_written {
            value["verdict"] = AS_WRITTEN.into();
        }
        value
    }

    /// The same as a scenario file.
    pub fn text_with(&self, spec: &Spec) -> String {
        text::text(&self.value_with(spec))
    }
}
