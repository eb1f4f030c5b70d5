//! The key `tests`: a command that runs the team's own tests, as the workload.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_kernel::settings::absolute;
use stormglass_lab::__private::Words;
use stormglass_lab::harness::value::Span;

use super::validate::require;
use super::{Scenario, is_default};
use crate::deployment::compose::Container;
use crate::stage::WITHIN;

/// The host that runs the command.
pub(crate) const TEST_RUNNER: &str = "test-runner";

/// A command that must pass before the faults and after them. During the faults it runs in a loop, and may fail.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Tests {
    /// A list of words, or a text for `sh -c`.
    pub command: Words,
    /// It runs in a new container of this compose service, as with `docker compose run`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub service: Option<String>,
    /// It runs in this image, in place of the image of that service.
    #[serde(default, skip_serializing_if = "is_default")]
    pub image: Option<String>,
    /// Files and folders of this machine that are copied into its working directory.
    #[serde(default, skip_serializing_if = "is_default")]
    pub copy: Vec<PathBuf>,
    /// Its working directory. Default: that of the service or the image.
    #[serde(default, skip_serializing_if = "is_default")]
    pub directory: Option<String>,
    /// Added to its environment.
    #[serde(default, skip_serializing_if = "is_default")]
    pub env: BTreeMap<String, String>,
    /// The time in which it must pass again once no fault is in force. Default: 2m.
    #[serde(default, skip_serializing_if = "is_default")]
    within: Option<Span>,
    /// Patterns of tests that may meet an error during a fault, and may never get a wrong answer.
    #[serde(default, skip_serializing_if = "is_default")]
    pub always_right: Vec<String>,
    /// Whether they are tried as soon as a fault has ended, as `assess` does to measure their outage.
    #[serde(default, skip_serializing_if = "is_default")]
    pub timed: bool,
    /// In a plan: the few tests that its run takes from a large suite.
    #[serde(default, skip_serializing_if = "is_default")]
    pub only: BTreeSet<String>,
}

impl Tests {
    pub fn time_limit(&self) -> Duration {
        self.within.map_or(WITHIN, Span::get)
    }
}

impl Scenario {
    /// The first container of the service that its tests name.
    pub(crate) fn container_of_tests(&self) -> Option<&Container> {
        let service = self.tests.as_ref()?.service.as_ref()?;
        self.deployment.containers.iter().find(|container| container.service == *service)
    }

    /// A test may print its variables and its command.
    pub(super) fn mask_secrets_of_tests(&mut self) {
        let Some(tests) = &self.tests else { return };
        let secrets = &mut self.deployment.secrets;

        let words = match &tests.command {
            Words::Text(text) => shlex::split(text).unwrap_or_else(|| text.split(' ').map(String::from).collect()),
            Words::List(words) => words.clone(),
        };
        secrets.add_command(&words);

        let assigned = words.iter().map(|word| word.split_once('=').unwrap_or(("ARGUMENT", word)));
        let variables = tests.env.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        for (name, value) in variables.chain(assigned.filter(|(_, value)| !value.starts_with('$'))) {
            secrets.add_if_credential(name, value);
        }
    }

    pub(super) fn validate_tests(&self) -> Result<(), String> {
        const LONGEST: Duration = Duration::from_secs(3600);
        let Some(tests) = &self.tests else { return Ok(()) };

        let is_empty = match &tests.command {
            Words::Text(text) => text.trim().is_empty(),
            Words::List(words) => words.is_empty(),
        };
        require(!is_empty, "`command` is empty")?;
        require(tests.within.is_none_or(|time| !time.0.is_zero() && time.0 <= LONGEST), "`within` is 1ms to 1h")?;
        require(
            !self.hosts().iter().any(|host| *host == TEST_RUNNER),
            "they need the host `test-runner`; rename yours",
        )?;
        tests.directory.as_deref().map(absolute).transpose()?;

        require(
            tests.service.is_some() || tests.image.is_some(),
            "name the `service` or the `image` that they run in",
        )?;
        if let Some(service) = tests.service.as_ref().filter(|_| self.container_of_tests().is_none()) {
            require(self.compose.is_some(), "`service` needs `compose`; name an `image`")?;

            let known = Vec::from_iter(self.deployment.services.keys().map(String::as_str)).join(", ");
            return Err(format!("there is no service `{service}`; there are: {known}"));
        }

        match tests.copy.iter().find(|path| !path.exists() || path.file_name().is_none()) {
            Some(missing) => Err(format!("`copy`: there is no file or folder {}", missing.display())),
            None => Ok(()),
        }
    }
}
