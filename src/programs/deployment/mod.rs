//! A user's own description of their system: compose files, or Kubernetes manifests.
//!
//! A deployment has secrets. So a plan has only the paths of its files, and each command reads them again.

pub mod changes;
pub mod compose;
pub mod manifests;
pub mod suites;
pub(crate) mod yaml;
mod assigned_passwords;
mod command_passwords;
mod configuration_passwords;
mod encodings;
mod idle_keys;
mod login_files;
mod operators;
mod outline;
mod own_code;
mod plain_values;
mod secrets;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use stormglass_lab::trace::Rolling;

use self::compose::Container;
use self::manifests::Object;
pub use self::outline::Outline;
pub use self::secrets::Secrets;
use crate::scenario::System;

/// Empty for a scenario that has only `servers`.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Deployment {
    pub containers: Vec<Container>,
    pub objects: Vec<Object>,
    /// The steps of `control_plane.changes`.
    #[serde(default)]
    pub changes: Vec<changes::Change>,
    /// No run needs them, so no worker gets them.
    #[serde(skip)]
    pod_outlines: Vec<Outline>,
    /// By the name of a service or of a set of pods: its hosts, or a pattern of them.
    #[serde(default)]
    pub services: BTreeMap<String, Vec<String>>,
    /// Those of the services that only run for a time.
    #[serde(default)]
    pub jobs: BTreeSet<String>,
    /// The databases whose protocols are built in, each with its hosts.
    #[serde(default)]
    pub databases: Vec<(System, Vec<String>)>,
    /// The services in which no application keeps its data, such as a mail server or a console.
    #[serde(default)]
    pub without_data: BTreeSet<String>,
    #[serde(skip)]
    pub operators: operators::Operators,
    /// By name.
    pub images: BTreeMap<String, ImageUse>,
    /// What `env_from` can name: the variables of each service, Secret and ConfigMap.
    pub environments: BTreeMap<String, BTreeMap<String, String>>,
    pub secrets: Secrets,
    /// The variables that were read from this process's environment.
    pub variables: BTreeSet<String>,
    pub warnings: BTreeSet<String>,
    /// Of its files, without those of variables and without Secret objects.
    pub digest: String,
    /// The images that steps and storms upgrade servers to.
    pub upgrades: BTreeSet<String>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct ImageUse {
    /// The file and the line that name it.
    pub place: String,
    /// The command that builds it. Without one, it comes from a registry.
    pub build: Option<String>,
    /// Whether only sets without replicas name it. Charts have those for the features that are switched off.
    #[serde(default)]
    pub may_be_missing: bool,
}

impl ImageUse {
    pub const fn at(place: String) -> Self {
        Self { place, build: None, may_be_missing: false }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Compose,
    Manifests,
}

impl Format {
    /// None for any other file, such as a scenario.
    pub fn of(path: &Path) -> Result<Option<Self>, String> {
        let documents = yaml::read(path, path)?;
        let has = |key| documents.iter().any(|document| document.root.get(key).is_some());

        Ok(if has("services") || has("include") {
            Some(Self::Compose)
        } else {
            has("apiVersion").then_some(Self::Manifests)
        })
    }
}

impl Deployment {
    fn add_to_digest(&mut self, text: &str) {
        let mut hash = Rolling::default();
        hash.bytes(self.digest.as_bytes());
        hash.bytes(text.as_bytes());
        self.digest = hash.digest().to_string();
    }
}
