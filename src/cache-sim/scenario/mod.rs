//! Scenario files: the course of a run, as data.
//!
//! [`Spec`] is the YAML as written, [`Scenario`] is a spec whose manifests were read and whose names were checked. All
//! that is random in a run comes from the seed; the scenario only says within which bounds. Reading files is the
//! caller's: loading is given a function that does it.

pub mod value;

pub mod diagnostic;

pub mod yaml;

pub(crate) mod target;

pub mod world;

pub(crate) mod chaos;
pub(crate) mod control;
pub(crate) mod fault;
pub mod program;

pub mod command;

pub(crate) mod shared_steps;
pub(crate) mod step;

pub mod storm;

pub(crate) mod params;

pub(crate) mod manifest;

pub mod kubernetes;

pub(crate) mod runtime;

pub(crate) mod tachyon;

pub mod planted;
pub(crate) mod features;
mod as_file;

pub mod workload;

pub mod check;

pub mod load;

pub mod documents;
pub(crate) mod journal;
pub(crate) mod mounts;
pub(crate) mod objects;
pub(crate) mod profile;
mod recovery;
pub(crate) mod properties;
pub(crate) mod symlink;

mod on_hosts;

pub mod schema;

pub mod text;
mod threshold;
pub(crate) mod upgrade;
mod upstream;
pub(crate) mod usage;
pub(crate) mod transcript;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use command::CommandLine;
pub use kubernetes::KubernetesSpec;
pub use load::{LoadError, load};
pub use manifest::ManifestSource;
pub use params::Parameters;

pub use runtime::RuntimeManifest;
pub use step::{Expect, LeaderExpect, Moment, Run, ServiceExpect, Step};
pub use storm::{MinimumCoverage, Storm, Vary};
pub use tachyon::TachyonSpec;
pub use target::{Role, Target, Targets};
pub use threshold::LowThreshold;
pub use value::{Odds, Span};
pub use workload::Workload;
pub use world::{Burst, Credentials, KeyPair, Latency, Limits, Link, SecretPair, SpanRange, UnderStore};

pub use fault::{ConnectFailure, Direction, DiskCall, DnsFailure, Fault};

use stormglass_kube::fluid::api::{DatasetSpec, Manifest};

use self::planted::PlantedBugs;
use self::profile::Profile;
use self::upgrade::Upgrade;
use self::usage::Usage;
use crate::base::Seed;
use crate::scenario::control::Component;
use crate::world::disk::FileSystemKind;

/// A scenario file as written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "Stormglass scenario")]
pub struct Spec {
    /// Scenario name; must equal the file name without `.yaml`.
    pub name: String,
    /// What happens and what must hold, in a line or two; shown by `stormglass list`.
    pub about: String,
    /// The upstream release that the cache behaves like. Default: our own cache.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<Profile>,
    /// Decides what a power loss can undo. Default: `posix`, and `ext4` with `--upstream`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filesystem: Option<FileSystemKind>,
    /// The nodes of the Kubernetes cluster, by name. Each runs one fuse client, and at most one worker.
    pub nodes: Vec<String>,
    /// The Kubernetes objects that the cluster is formed from.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub manifests: Vec<ManifestSource>,
    /// The text of files that the scenario names, by those names. Such a file is not read from disk.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub inline_files: BTreeMap<String, String>,
    /// Begin with processes that speak an older protocol version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Upgrade>,
    /// In place of manifests: a Tachyon cluster, whose masters share a journal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tachyon: Option<TachyonSpec>,
    /// Run the cluster on simulated Kubernetes. Without it, masters, workers and fuse clients are started directly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<KubernetesSpec>,
    /// The under-stores that the manifests mount.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub under_stores: Vec<UnderStore>,
    /// Network links between hosts. Default: 100 to 500 microseconds each way, no loss, unlimited bandwidth.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
    /// Overrides of cache and simulator parameters.
    #[serde(default)]
    pub parameters: Parameters,
    /// With `--upstream` or the profile `alluxio-2.9`: how the clients reach the cache. Default: `client`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,
    /// The client workload.
    #[serde(default)]
    pub workload: Workload,
    /// When the clients work, and whether they share their mounts. A storm draws it unless it is given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
    /// Steps to run in order, starting once the cluster serves.
    #[serde(default, deserialize_with = "shared_steps::read_list")]
    pub steps: Vec<Step>,
    /// Faults generated from the seed, injected after the steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storm: Option<Storm>,
    /// Seed to use when none is given. Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<u64>")]
    pub seed: Option<Seed>,
    /// Resource limits of a run.
    #[serde(default)]
    pub limits: Limits,
    /// The expected verdict.
    #[serde(default)]
    pub verdict: ExpectedVerdict,
    /// Planted (deliberate) bug to enable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planted: Option<PlantedBugs>,
    /// With `--upstream` or a profile: the signatures of known bugs. They are counted, and do not fail a run.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub known: BTreeSet<String>,
}

/// How the clients reach Alluxio.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Access {
    /// Through Alluxio's Java client, from outside of the cluster.
    Client,
    /// Through the FUSE mount of the dataset's claim, from a pod. It needs `kubernetes`.
    Mount,
}

impl Spec {
    /// Whether a storm generated it.
    pub(crate) fn is_plan(&self) -> bool {
        self.verdict == ExpectedVerdict::ByBudget && self.seed.is_some()
    }

    /// For the report of a run on real servers, which cannot follow these keys.
    pub(crate) fn note_on_simulated_keys(&self) -> Option<&'static str> {
        let has_any = self.upgrade.is_some() || self.usage.unwrap_or_default() != Usage::default();
        has_any.then_some("`usage` and `upgrade` act only on our own cache in the simulator")
    }

    /// The files on disk that it names, relative to its own.
    pub(crate) fn files_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let manifests = self.manifests.iter_mut().filter_map(|source| match source {
            ManifestSource::File(name) => Some(name),
            ManifestSource::Inline(_) => None,
        });
        let more = self.kubernetes.iter_mut().flat_map(|kubernetes| &mut kubernetes.files);
        let transcripts = self.workload.final_checks.iter_mut().flat_map(|check| &mut check.files);
        let all =
            manifests.chain(more).chain(transcripts).chain(self.tachyon.iter_mut().map(|tachyon| &mut tachyon.env));
        all.filter(|name| !self.inline_files.contains_key(*name))
    }
}

/// How a run is expected to end.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ExpectedVerdict {
    /// Every invariant holds and the cluster recovers.
    #[default]
    Pass,
    /// The faults exceed the cluster's fault tolerance: it refuses service and then recovers, and no data loss is
    /// found.
    Unavailable,
    /// Depends on the observed faults: a pass within the cluster's fault tolerance, unavailability beyond it, or data
    /// loss if they destroy every copy. Faults without effect are only counted. Meant for generated faults.
    #[serde(alias = "by_budget_as_written")]
    ByBudget,
    /// One of these violations is found. Meant for planted bugs.
    Violation(Vec<String>),
    /// The faults destroy every copy of some acknowledged data, and no invariant is violated.
    DataLoss,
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
    /// Whether it has the limits of a written scenario, although its `seed` and its verdict are those of a storm's plan.
    pub is_as_written: bool,
    /// The directory of the real Alluxio that runs in place of our cache.
    pub upstream: Option<String>,
    /// Its `parameters`, as the file has them.
    pub written_parameters: serde_json::Value,
}

/// A host that the manifests and nodes give.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedHost {
    /// Its name, such as `hbase-master-0`, or the host of an under-store's url.
    pub name: String,
    /// What it is.
    pub role: Role,
    /// Its place within the role, from 0.
    pub index: u32,
    /// The node it runs on; none for servers outside of the cluster.
    pub node: Option<String>,
}

impl Scenario {
    /// All hosts: masters, workers, fuse clients, under-stores, servers of ZooKeeper. Named as Fluid names the pods.
    pub fn hosts(&self) -> Vec<PlannedHost> {
        let runtime = &self.runtime;
        let name = &runtime.metadata().name;
        let nodes = &self.spec.nodes;
        let cluster = [
            (Role::Master, runtime.masters()),
            (Role::Worker, runtime.workers()),
            (Role::Fuse, u32::try_from(nodes.len()).unwrap_or(u32::MAX)),
        ];
        let pod = |role: Role| match role {
            Role::Master => runtime.flavor().master(name),
            Role::Worker => runtime.flavor().worker(name),
            _ => runtime.flavor().fuse(name),
        };
        let pods = cluster.into_iter().flat_map(|(role, count)| {
            (0..count).map({
                let name = pod(role);
                move |index| PlannedHost {
                    name: format!("{name}-{index}"),
                    role,
                    index,
                    node: nodes.get(index as usize % nodes.len().max(1)).cloned(),
                }
            })
        });
        let mut hosts: Vec<PlannedHost> = pods.collect();
        let mut outside: Vec<&str> = Vec::new();
        for store in &self.spec.under_stores {
            let host = store.host();
            if !outside.contains(&host) {
                outside.push(host);
            }
        }
        hosts.extend(outside.into_iter().zip(0..).map(|(host, index)| PlannedHost {
            name: host.into(),
            role: Role::UnderStore,
            index,
            node: None,
        }));
        let zookeeper = runtime.tachyon().into_iter().flat_map(|tachyon| &tachyon.zookeeper);
        hosts.extend(zookeeper.zip(0..).map(|(server, index)| PlannedHost {
            name: url_host(server).into(),
            role: Role::ZooKeeper,
            index,
            node: None,
        }));
        if self.spec.kubernetes.is_some() {
            hosts.extend(self.nodes());
        }
        hosts
    }

    /// The access key that a Secret of the manifests holds.
    pub(crate) fn key_pair(&self, pair: &SecretPair) -> Option<KeyPair> {
        let values = self.secrets().remove(&pair.name)?;
        let value = |key: &str| values.get(key).cloned();
        Some(KeyPair { id: value(&pair.id)?, secret: crate::base::Secret::new(value(&pair.secret)?) })
    }

    /// The nodes' kubelets and the programs of the control plane.
    fn nodes(&self) -> impl Iterator<Item = PlannedHost> {
        let nodes = self.spec.nodes.iter().map(|name| (Role::Node, name.clone(), Some(name.clone())));
        let control = Component::ALL.map(|component| (Role::Control, component.name().to_owned(), None));
        let numbered = |all: Vec<(Role, String, Option<String>)>| {
            let one = |(index, (role, name, node))| PlannedHost { name, role, index, node };
            (0..).zip(all).map(one)
        };
        numbered(nodes.collect()).chain(numbered(control.to_vec()))
    }
}

/// The host of a url: `mirror` in `https://mirror:8443/a/`.
pub(crate) fn url_host(url: &str) -> &str {
    let after = url.split_once("://").map_or(url, |(_, rest)| rest);
    let host = after.split('/').next().unwrap_or(after);
    host.split(':').next().unwrap_or(host)
}
