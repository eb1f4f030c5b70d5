//! The released [`Spec`] and [`Scenario`].
//!
//! Their lists of fields are closed. A scenario keeps each later value among its files, as a YAML comment under a name that no file can
//! have.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::convert_all;
use super::plan_keys::PlanKeys;
use super::step::Step;
use crate::base::Seed;
use crate::base::planted::{Bug, Bugs};
use crate::cache::scenario::planted::PlantedBugs;
use crate::cache::scenario::{
    self as own, ExpectedVerdict, KeyPair, KubernetesSpec, Limits, Link, ManifestSource, Parameters, PlannedHost,
    Planted, RuntimeManifest, SecretPair, Storm, TachyonSpec, UnderStore, Workload,
};
use crate::kube::fluid::api::{DatasetSpec, Manifest};

/// A set of planted bugs that does not fit `Spec::planted`.
const BUGS: &str = "\0planted";
/// Present if the verdict is `by_budget_as_written`.
const AS_WRITTEN: &str = "\0written";
/// The name of its profile.
const PROFILE: &str = "\0profile";
/// The name of its file system.
const FILESYSTEM: &str = "\0filesystem";

/// A scenario file as written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Spec {
    /// Scenario name; must equal the file name without `.yaml`.
    pub name: String,
    /// What happens and what must hold, in a line or two; shown by `stormglass list`.
    pub about: String,
    /// The nodes of the Kubernetes cluster, by name. Each runs one fuse client, and at most one worker.
    pub nodes: Vec<String>,
    /// The Kubernetes objects that the cluster is formed from.
    pub manifests: Vec<ManifestSource>,
    /// In place of manifests: a Tachyon cluster, whose masters share a journal.
    pub tachyon: Option<TachyonSpec>,
    /// Run the cluster on simulated Kubernetes. Without it, masters, workers and fuse clients are started directly.
    pub kubernetes: Option<KubernetesSpec>,
    /// The under-stores that the manifests mount.
    pub under_stores: Vec<UnderStore>,
    /// Network links between hosts. Default: 100 to 500 microseconds each way, no loss, unlimited bandwidth.
    pub links: Vec<Link>,
    /// Overrides of cache and simulator parameters.
    pub parameters: Parameters,
    /// The client workload.
    pub workload: Workload,
    /// Steps to run in order, starting once the cluster serves.
    pub steps: Vec<Step>,
    /// Faults generated from the seed, injected after the steps.
    pub storm: Option<Storm>,
    /// Seed to use when none is given. Default: 0.
    pub seed: Option<Seed>,
    /// Resource limits of a run.
    pub limits: Limits,
    /// The expected verdict.
    pub verdict: ExpectedVerdict,
    /// Planted (deliberate) bug to enable.
    pub planted: Option<Planted>,
}

impl Spec {
    pub(super) fn own(&self) -> own::Spec {
        self.clone().into()
    }

    /// The files that it names, relative to its own.
    pub fn files_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let inline_files = PlanKeys::find_in(&self.manifests).inline_files;
        let manifests = self.manifests.iter_mut().filter_map(|source| match source {
            ManifestSource::File(name) => Some(name),
            ManifestSource::Inline(_) => None,
        });
        let more = self.kubernetes.iter_mut().flat_map(|kubernetes| &mut kubernetes.files);
        let transcripts = self.workload.final_checks.iter_mut().flat_map(|check| &mut check.files);
        let all =
            manifests.chain(more).chain(transcripts).chain(self.tachyon.iter_mut().map(|tachyon| &mut tachyon.env));
        all.filter(move |name| !inline_files.contains_key(*name))
    }
}

impl From<own::Spec> for Spec {
    fn from(mut spec: own::Spec) -> Self {
        PlanKeys { inline_files: spec.inline_files, upgrade: spec.upgrade, usage: spec.usage }
            .add_to(&mut spec.manifests);

        Self {
            name: spec.name,
            about: spec.about,
            nodes: spec.nodes,
            manifests: spec.manifests,
            tachyon: spec.tachyon,
            kubernetes: spec.kubernetes,
            under_stores: spec.under_stores,
            links: spec.links,
            parameters: spec.parameters,
            workload: spec.workload,
            steps: convert_all(spec.steps),
            storm: spec.storm,
            seed: spec.seed,
            limits: spec.limits,
            verdict: spec.verdict,
            planted: spec.planted.and_then(|planted| single_bug(planted.0)),
        }
    }
}

impl From<Spec> for own::Spec {
    fn from(mut spec: Spec) -> Self {
        let PlanKeys { inline_files, upgrade, usage } = PlanKeys::take_from(&mut spec.manifests);

        Self {
            name: spec.name,
            about: spec.about,
            nodes: spec.nodes,
            manifests: spec.manifests,
            tachyon: spec.tachyon,
            kubernetes: spec.kubernetes,
            under_stores: spec.under_stores,
            links: spec.links,
            parameters: spec.parameters,
            workload: spec.workload,
            steps: convert_all(spec.steps),
            storm: spec.storm,
            seed: spec.seed,
            limits: spec.limits,
            verdict: spec.verdict,
            planted: spec.planted.map(|planted| PlantedBugs(planted.0.into())),
            inline_files,
            upgrade,
            usage,
            profile: None,
            filesystem: None,
            // These act only with `--upstream`, which the library does not have.
            access: None,
            known: Default::default(),
        }
    }
}

/// The set as `Spec::planted` has it, if it fits.
fn single_bug(bugs: Bugs) -> Option<Planted> {
    Bug::ALL.into_iter().find(|bug| bugs == (*bug).into()).map(Planted)
}

impl Serialize for Spec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.own().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Spec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let spec: own::Spec = crate::erased::deserialize(deserializer)?;
        if spec.profile.is_some() {
            return Err(Error::custom("a `Spec` cannot hold `profile`; read the file with `load`"));
        }
        if spec.filesystem.is_some() {
            return Err(Error::custom("a `Spec` cannot hold `filesystem`; read the file with `load`"));
        }
        Ok(spec.into())
    }
}

impl JsonSchema for Spec {
    fn schema_name() -> Cow<'static, str> {
        own::Spec::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        own::Spec::json_schema(generator)
    }
}

/// A scenario that can be run.
#[derive(Debug, Clone, PartialEq)]
pub struct Scenario {
    /// The path it was read from, as the user gave it; shown in the command that reproduces a run.
    pub path: String,
    /// As written.
    pub spec: Spec,
    /// The dataset of the manifests.
    pub dataset: Manifest<DatasetSpec>,
    /// The runtime that caches it.
    pub runtime: RuntimeManifest,
    /// The text of every file that `kubectl -f` finds, by its path as the scenario gives it.
    pub files: BTreeMap<String, String>,
    /// What a reader of its reports should know: which fields of the manifests have no effect.
    pub notes: Vec<String>,
}

impl Scenario {
    pub(super) fn own(&self) -> own::Scenario {
        let mut files = self.files.clone();
        let mut take = |name: &str| Some(files.remove(name)?.strip_prefix('#')?.to_owned());

        let mut spec = self.spec.own();
        spec.profile = take(PROFILE).and_then(|name| serde_json::from_value(name.into()).ok());
        spec.filesystem = take(FILESYSTEM).and_then(|name| serde_json::from_value(name.into()).ok());
        spec.planted = spec.planted.or(take(BUGS).and_then(|names| names.parse().ok()).map(PlantedBugs));
        let is_as_written = take(AS_WRITTEN).is_some();

        own::Scenario {
            path: self.path.clone(),
            spec,
            dataset: self.dataset.clone(),
            runtime: self.runtime.clone(),
            files,
            notes: self.notes.clone(),
            is_as_written,
            upstream: None,
            written_parameters: serde_json::Value::Null,
        }
    }

    /// All hosts: masters, workers, fuse clients, under-stores, servers of ZooKeeper. Named as Fluid names the pods.
    pub fn hosts(&self) -> Vec<PlannedHost> {
        self.own().hosts()
    }

    /// The access key that a Secret of the manifests holds.
    pub fn key_pair(&self, pair: &SecretPair) -> Option<KeyPair> {
        self.own().key_pair(pair)
    }

    /// The values of the manifests' Secrets, by name and key.
    pub fn secrets(&self) -> BTreeMap<String, BTreeMap<String, String>> {
        self.own().secrets()
    }
}

impl From<own::Scenario> for Scenario {
    fn from(scenario: own::Scenario) -> Self {
        let mut files = scenario.files;
        if let Some(profile) = scenario.spec.profile {
            let name = serde_json::json!(profile);
            files.insert(PROFILE.into(), format!("#{}", name.as_str().unwrap_or_default()));
        }
        if let Some(filesystem) = scenario.spec.filesystem {
            let name = serde_json::json!(filesystem);
            files.insert(FILESYSTEM.into(), format!("#{}", name.as_str().unwrap_or_default()));
        }
        if let Some(PlantedBugs(bugs)) = scenario.spec.planted
            && single_bug(bugs).is_none()
        {
            files.insert(BUGS.into(), format!("#{bugs}"));
        }
        if scenario.is_as_written {
            files.insert(AS_WRITTEN.into(), "#".into());
        }

        Self {
            path: scenario.path,
            spec: scenario.spec.into(),
            dataset: scenario.dataset,
            runtime: scenario.runtime,
            files,
            notes: scenario.notes,
        }
    }
}
