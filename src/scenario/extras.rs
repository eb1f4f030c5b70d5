//! What a scenario file can say and [`Spec`] cannot hold, because released types cannot grow.
//!
//! A scenario keeps each such value among its files, as a YAML comment under a name that no file can have.

use serde_json::Value;

use super::planted::released;
use super::profile::{self, Profile};
use super::{ExpectedVerdict, Scenario, Spec, text};
use crate::base::Seed;
use crate::base::planted::Bugs;

/// A set of planted bugs that does not fit `Spec::planted`.
const BUGS: &str = "\0planted";
/// Present if the verdict is [`AS_WRITTEN`].
const WRITTEN: &str = "\0written";
/// The name of its [`Profile`].
const PROFILE: &str = "\0profile";
/// `by_budget` for a file that has a `seed` and is not the plan of a storm.
pub(super) const AS_WRITTEN: &str = "by_budget_as_written";

impl Scenario {
    /// Takes these values from the parsed file.
    pub(super) fn read_extras(&mut self, file: &Value) {
        self.plant(file["planted"].as_str().and_then(|names| names.parse().ok()));
        self.files.extend(file[profile::KEY].as_str().map(|name| (PROFILE.into(), format!("#{name}"))));
        self.files.extend((file["verdict"] == AS_WRITTEN).then(|| (WRITTEN.into(), "#".into())));
    }

    /// Whether it is a storm's plan, which calms the world at the heal and has a storm's limits.
    pub(crate) fn is_storm(&self) -> bool {
        self.spec.is_plan() && !self.files.contains_key(WRITTEN)
    }

    /// Writes the seed into the scenario, which is then judged as before.
    pub(crate) fn pin_seed(&mut self, seed: Seed) {
        if self.spec.storm.is_none() && self.spec.seed.is_none() {
            self.files.insert(WRITTEN.into(), "#".into());
        }
        self.spec.seed = Some(seed);
    }

    /// The upstream release that the cache behaves like.
    pub(crate) fn profile(&self) -> Option<Profile> {
        serde_json::from_value(self.files.get(PROFILE)?.strip_prefix('#')?.into()).ok()
    }

    /// The planted bugs, if it has any.
    pub(crate) fn bugs(&self) -> Option<Bugs> {
        let others = || self.files.get(BUGS)?.strip_prefix('#')?.parse().ok();
        self.spec.planted.map(|planted| planted.0.into()).or_else(others)
    }

    /// Replaces the planted bugs, if any are given.
    pub(crate) fn plant(&mut self, bugs: Option<Bugs>) {
        let Some(bugs) = bugs else { return };
        self.spec.planted = released(bugs);
        self.files.remove(BUGS);
        self.files.extend(self.spec.planted.is_none().then(|| (BUGS.into(), format!("#{bugs}"))));
    }

    /// A variant of its spec as data, with these values.
    pub(crate) fn value_with(&self, spec: &Spec) -> Value {
        let mut value = text::value(spec);
        if let Some(bugs) = self.bugs() {
            value["planted"] = bugs.to_string().into();
        }
        if let Some(own) = self.profile() {
            value[profile::KEY] = serde_json::json!(own);
        }
        if spec.verdict == ExpectedVerdict::ByBudget && self.files.contains_key(WRITTEN) {
            value["verdict"] = AS_WRITTEN.into();
        }
        value
    }

    /// The same as a scenario file.
    pub(crate) fn text_with(&self, spec: &Spec) -> String {
        text::text(&self.value_with(spec))
    }
}
