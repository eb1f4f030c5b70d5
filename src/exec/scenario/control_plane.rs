//! The keys `control_plane` and `ready`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_cluster::{Condition, PROGRAMS};
use stormglass_lab::__private::Words;

use super::validate::require;
use super::{Scenario, is_default};

/// It installs the programs into the folder `kubernetes/bin`.
pub const INSTALL: &str =
    "micromamba create -y -p ./kubernetes -c conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16";

/// The real etcd, kube-apiserver, scheduler and controller manager, in place of their models.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ControlPlane {
    /// The folder that has those four programs and kubectl, or the name of an image for each of the five.
    pub programs: Programs,
    /// Arguments of kubectl. The commands run in order, spread evenly over `for`, and each is repeated until it succeeds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Words>,
    /// What may differ from a run without faults: patterns of `TYPE/NAME`, or of `TYPE/NAME:FIELD`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub ignore: Vec<String>,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "`programs` is a folder, or the name of an image for each program")]
pub(crate) enum Programs {
    Folder(PathBuf),
    Images(BTreeMap<String, String>),
}

impl Programs {
    /// The name of a program's image. One from a folder gets a name that no manifest can have.
    pub fn image_of(&self, program: &str) -> String {
        match self {
            Self::Folder(_) => format!("control plane: {program}"),
            Self::Images(names) => names.get(program).cloned().unwrap_or_default(),
        }
    }
}

/// The words of a command line, as a shell splits it.
pub(crate) fn split(command: &Words) -> Result<Vec<String>, String> {
    match command {
        Words::List(words) => Ok(words.clone()),
        Words::Text(text) => shlex::split(text).ok_or_else(|| "a quote is not closed".into()),
    }
}

impl Scenario {
    pub(crate) fn conditions(&self) -> Result<Vec<Condition>, String> {
        let parse = |line: &String| Condition::parse(&split(&Words::Text(line.clone()))?);
        let numbered = self.ready.iter().zip(1..);

        numbered.map(|(line, number)| parse(line).map_err(|why| format!("ready, entry {number}: {why}"))).collect()
    }

    pub(crate) fn changes(&self) -> &[Words] {
        self.control_plane.as_ref().map_or(&[], |plane| &plane.changes)
    }

    /// A diff of the objects can show what the changes have written.
    pub(super) fn add_secrets_of_changes(&mut self) {
        let commands = Vec::from_iter(self.changes().iter().filter_map(|change| split(change).ok()));
        let secrets = &mut self.deployment.secrets;

        for word in commands.iter().flatten() {
            let literal = word.trim_start_matches("--from-literal=");
            secrets.add_if_credential("CHANGE", literal);
            secrets.add_configuration("patch.json", literal);
        }
        for (path, file) in self.files.iter().filter(|_| !commands.is_empty()) {
            secrets.add_configuration(path, file.text().as_ref());
        }
    }

    pub(super) fn validate_control_plane(&self) -> Result<(), String> {
        require(self.ready.is_empty() || self.is_on_kubernetes(), "`ready` needs `manifests`")?;
        self.conditions()?;

        let Some(plane) = &self.control_plane else { return Ok(()) };
        require(self.is_on_kubernetes(), "`control_plane` needs `manifests`")?;
        require(self.boot.is_none(), "`control_plane` compares runs from one boot without faults; leave `boot` out")?;

        if let Programs::Images(names) = &plane.programs {
            let has_each = names.len() == PROGRAMS.len() && PROGRAMS.iter().all(|program| names.contains_key(*program));
            require(
                has_each,
                &format!("control_plane: `programs` needs one image for each of: {}", PROGRAMS.join(", ")),
            )?;
        }
        for (change, number) in plane.changes.iter().zip(1..) {
            let wrong = |why: &str| format!("control_plane: changes, entry {number}: {why}");
            let words = split(change).map_err(|why| wrong(&why))?;

            let is_complete = words.first().is_some_and(|first| first != "kubectl");
            require(
                is_complete,
                &wrong("write the arguments of kubectl, such as `scale statefulset/db --replicas=1`"),
            )?;
        }

        match plane.ignore.iter().find(|pattern| !pattern.contains('/')) {
            Some(pattern) => {
                Err(format!("control_plane: ignore: write {pattern:?} as `TYPE/NAME` or `TYPE/NAME:FIELD`"))
            }
            None => Ok(()),
        }
    }
}
