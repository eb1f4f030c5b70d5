//! A storm: a story whose steps are written by the seed.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use super::command::CommandLine;
use super::value::Span;
use super::{Fault, Scenario};
use crate::steps::StepKind;

/// Faults generated from the seed, injected after the steps. Parameters and workload settings that neither the scenario
/// nor its manifests set are randomized too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "Written", default)]
#[schemars(!try_from, deny_unknown_fields, transform = with_other_spellings)]
pub struct Storm {
    /// Length of the period in which faults start.
    #[serde(rename = "for")]
    pub lasting: Span,
    /// Fault kinds to choose from. Default: all that apply to the scenario.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<String>,
    /// Commands run during the storm, in random order. A seed repeats each command or never runs it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<CommandLine>,
    /// Command sequences that each run in order and then repeat, such as create, use, delete.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sessions: Vec<Vec<CommandLine>>,
    /// Minimum coverage for a hunt of 100 or more runs of this storm. Below it, the hunt is vacuous.
    pub coverage: MinimumCoverage,
    /// Written values that the storm may replace.
    pub vary: Vary,
}

/// A storm as a file may write it. `only` and `without` are the spellings of scenarios of executables.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Written {
    #[serde(rename = "for")]
    lasting: Option<Span>,
    #[serde(alias = "only")]
    faults: Vec<String>,
    without: Option<Vec<String>>,
    commands: Vec<CommandLine>,
    sessions: Vec<Vec<CommandLine>>,
    coverage: MinimumCoverage,
    vary: Vary,
}

impl TryFrom<Written> for Storm {
    type Error = String;

    fn try_from(written: Written) -> Result<Self, String> {
        let faults = match written.without {
            None => written.faults.into_iter().map(own_name).collect(),
            Some(_) if !written.faults.is_empty() => return Err("give `faults` or `without`, not both".into()),
            Some(without) => all_but(&without)?,
        };

        Ok(Self {
            lasting: written.lasting.unwrap_or(Self::default().lasting),
            faults,
            commands: written.commands,
            sessions: written.sessions,
            coverage: written.coverage,
            vary: written.vary,
        })
    }
}

/// Storms of executables have several names for `partition` and for `degrade`.
fn own_name(name: String) -> String {
    StepKind::of_any_form(&name).map_or(name, |kind| kind.name.into())
}

/// The kinds of a storm without these.
fn all_but(without: &[String]) -> Result<Vec<String>, String> {
    for name in without {
        if !Fault::in_storms().any(|known| known == name) {
            let known: Vec<&str> = Fault::in_storms().collect();
            return Err(format!("`without`: a storm has no fault `{name}`; it has: {}", known.join(", ")));
        }
    }
    if without.is_empty() {
        return Ok(Vec::new());
    }

    let left: Vec<String> = Fault::in_storms().map(String::from).filter(|name| !without.contains(name)).collect();
    if left.is_empty() {
        return Err("`without` leaves no fault; for a run without faults, leave `storm` out".into());
    }
    Ok(left)
}

impl Scenario {
    /// The kinds that the user has named for its storm. A list of most kinds is what `without` has left.
    pub(crate) fn named_kinds(&self) -> &[String] {
        match &self.spec.storm {
            Some(storm) if 2 * storm.faults.len() <= Fault::in_storms().count() => &storm.faults,
            _ => &[],
        }
    }

    /// Removes the kinds that `without` has left to the storm and that nothing here can have.
    pub(super) fn drop_faults_without_target(&mut self) {
        let Some(storm) = &self.spec.storm else { return };
        let mut faults = storm.faults.clone();
        faults.retain(|name| Fault::has_target(self, name));

        // An empty list would mean every kind. With the whole list, the check of names refuses the storm.
        if let Some(storm) = self.spec.storm.as_mut().filter(|_| !faults.is_empty()) {
            storm.faults = faults;
        }
    }
}

fn with_other_spellings(schema: &mut Schema) {
    let Some(serde_json::Value::Object(keys)) = schema.get_mut("properties") else { return };

    for (key, about) in [("only", "Another name for `faults`."), ("without", "Fault kinds to leave out.")] {
        let list = serde_json::json!({"description": about, "type": "array", "items": {"type": "string"}});
        keys.insert(key.into(), list);
    }
}

/// Written values that a storm may replace.
#[derive(Debug, Default, Clone, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Vary {
    /// Draw the numbers of masters and workers, and the quotas.
    pub sizes: bool,
    /// Stretch one storm in twelve to five times its `for`, `think_time` and `limits.time`, even if they are written.
    pub length: bool,
    /// Draw the write type of the first writable mount. A dataset without one gets a bucket or a directory for its clients in half of the storms.
    pub stores: bool,
    /// If the seed draws the block size, cut the under-stores' files to 24 blocks.
    pub stored_files: bool,
    /// Without Kubernetes, restore the journals, the workers' disks or both from a snapshot with pending uploads.
    pub restores: bool,
    /// On Kubernetes, draw disruption budgets for the masters and workers, and DataLoads and DataBackups.
    pub objects: bool,
    /// In a quarter of the storms, begin with an older protocol version and upgrade under the faults.
    pub versions: bool,
    /// JSON pointers of the values that the scenario and its manifests set.
    #[serde(skip)]
    pub(crate) written: Vec<String>,
}

/// Equal if they say the same, whichever files they came from.
impl PartialEq for Vary {
    fn eq(&self, other: &Self) -> bool {
        let keys = |vary: &Self| {
            [vary.sizes, vary.length, vary.stores, vary.stored_files, vary.restores, vary.objects, vary.versions]
        };
        keys(self) == keys(other)
    }
}

/// Minimum coverage, each in percent.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct MinimumCoverage {
    /// Percent of the runs in which the durability of at least one file was checked.
    #[serde(deserialize_with = "percent")]
    #[schemars(range(max = 100))]
    pub runs: u8,
    /// Percent of the acknowledged files that should still exist that were checked.
    #[serde(deserialize_with = "percent")]
    #[schemars(range(max = 100))]
    pub files: u8,
    /// Percent of the acknowledged operations that were replayed against the model.
    #[serde(deserialize_with = "percent")]
    #[schemars(range(max = 100))]
    pub operations: u8,
    /// Percent of the runs in which the masters started from a backup or a volume snapshot.
    #[serde(deserialize_with = "percent")]
    #[schemars(range(max = 100))]
    pub restores: u8,
}

fn percent<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u8, D::Error> {
    let number = u64::deserialize(deserializer)?;
    let refused = || serde::de::Error::custom(format!("{number} is not a percentage; write 0 to 100"));
    u8::try_from(number).ok().filter(|percent| *percent <= 100).ok_or_else(refused)
}

impl Default for Storm {
    fn default() -> Self {
        Self {
            lasting: Span::secs(120),
            faults: Vec::new(),
            commands: Vec::new(),
            sessions: Vec::new(),
            coverage: MinimumCoverage::default(),
            vary: Vary::default(),
        }
    }
}
