//! The keys `compose` and `manifests`: the deployment that a scenario names.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Scenario, is_default};
use crate::deployment::compose::{self, Options};
use crate::deployment::manifests;

/// The default for `ready_within`.
const SERVICES_READY_WITHIN: Duration = Duration::from_secs(180);
/// A kubelet's back-off, and the forced detach of a volume, each take five minutes or more.
const PODS_READY_WITHIN: Duration = Duration::from_secs(600);

#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a path, or a list of paths")]
pub(super) enum Paths {
    One(PathBuf),
    Several(Vec<PathBuf>),
}

#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "`compose` is a path, a list of paths, or {files: [PATH], profiles: [NAME], env_file: PATH}"
)]
pub(super) enum Compose {
    Files(Paths),
    Options(Options),
}

/// What a plan knows of the deployment that it was found on.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Inputs {
    /// Of the compose files or the manifests.
    digest: String,
    /// The variables that a replay needs in its environment.
    #[serde(default, skip_serializing_if = "is_default")]
    variables: BTreeSet<String>,
}

impl Compose {
    pub(super) fn paths_mut(&mut self) -> Vec<&mut PathBuf> {
        match self {
            Self::Files(paths) => paths.paths_mut(),
            Self::Options(options) => options.files.iter_mut().chain(&mut options.env_file).collect(),
        }
    }
}

impl Paths {
    pub(super) fn paths_mut(&mut self) -> Vec<&mut PathBuf> {
        match self {
            Self::One(path) => vec![path],
            Self::Several(paths) => paths.iter_mut().collect(),
        }
    }

    fn list(self) -> Vec<PathBuf> {
        match self {
            Self::One(path) => vec![path],
            Self::Several(paths) => paths,
        }
    }
}

/// The path without `.` and `..`, as Compose cleans it.
pub fn tidy(path: &Path) -> PathBuf {
    let mut tidy = PathBuf::new();
    for part in path.components() {
        if part == std::path::Component::ParentDir { _ = tidy.pop() } else { tidy.push(part) }
    }
    tidy
}

/// The variables of this process that are text.
pub fn environment() -> std::collections::BTreeMap<String, String> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

impl Scenario {
    pub(crate) const fn is_deployed(&self) -> bool {
        self.compose.is_some() || self.manifests.is_some()
    }

    pub(crate) const fn is_on_kubernetes(&self) -> bool {
        self.manifests.is_some()
    }

    /// Loading has given `compose` this form.
    pub(crate) const fn compose_options(&self) -> Option<&Options> {
        if let Some(Compose::Options(options)) = &self.compose { Some(options) } else { None }
    }

    pub(crate) fn time_to_be_ready(&self) -> Duration {
        let usual = if self.is_on_kubernetes() { PODS_READY_WITHIN } else { SERVICES_READY_WITHIN };
        self.ready_within.map_or(usual, |time| time.0)
    }

    pub(super) fn current_inputs(&self) -> Option<Inputs> {
        let deployment = &self.deployment;
        self.is_deployed()
            .then(|| Inputs { digest: deployment.digest.clone(), variables: deployment.variables.clone() })
    }

    pub(super) fn read_deployment(&mut self) -> Result<(), String> {
        let environment = environment();
        if let Some(name) =
            self.inputs.iter().flat_map(|inputs| &inputs.variables).find(|name| !environment.contains_key(*name))
        {
            return Err(format!(
                "this plan was found with the variable `{name}`, whose value it does not keep; set it again"
            ));
        }

        match (self.compose.take(), self.manifests.take()) {
            (None, None) => return Ok(()),
            (Some(_), Some(_)) => return Err("give `compose` or `manifests`, not both".into()),
            (Some(written), None) => {
                let mut options = match written {
                    Compose::Files(paths) => Options { files: paths.list(), ..Options::default() },
                    Compose::Options(options) => options,
                };
                for path in options.files.iter_mut().chain(&mut options.env_file) {
                    *path = tidy(path);
                }
                self.deployment = compose::load(&options, environment)?;
                self.compose = Some(Compose::Options(options));
            }
            (None, Some(written)) => {
                let paths = Vec::from_iter(written.list().iter().map(|path| tidy(path)));
                self.deployment = manifests::load(&paths, Some(self.control_plane.is_some()))?;
                self.manifests = Some(Paths::Several(paths));
                self.read_changes()?;
            }
        }

        self.deployment.list_services();

        if self.inputs.is_some() && self.inputs != self.current_inputs() {
            self.deployment.warnings.insert(
                "the deployment has changed since the plan was recorded; the run may take another course".into(),
            );
        }
        Ok(())
    }
}
