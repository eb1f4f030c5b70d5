//! The keys `control_plane` and `ready`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_lab::__private::Words;
use stormglass_programs_kube::{Condition, PROGRAMS};

use super::validate::require;
use super::{Scenario, is_default};
use crate::deployment::changes::{self, Action, Change};

/// It installs the programs into the folder `kubernetes/bin`.
pub const INSTALL: &str =
    "micromamba create -y -p ./kubernetes -c conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16";

/// The real etcd, kube-apiserver, scheduler and controller manager, in place of their models.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ControlPlane {
    /// The folder that has those four programs and kubectl, or the name of an image for each of the five.
    pub programs: Programs,
    /// What a user does during the faults: arguments of kubectl, or tests of Chainsaw or kuttl. The entries run in order,
    /// spread evenly over `for`. Each command is repeated until it succeeds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Entry>,
    /// What may differ from a run without faults: patterns of `TYPE/NAME`, or of `TYPE/NAME:FIELD`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub ignore: Vec<String>,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "an entry of `changes` has the arguments of kubectl, or is {test: FOLDER, namespace: NAME}"
)]
pub(crate) enum Entry {
    Command(Words),
    Test(TestEntry),
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TestEntry {
    /// The folder of one test of Chainsaw or kuttl, or a folder above several.
    pub test: PathBuf,
    /// The namespace of the objects that name none. Default: a new namespace for each test.
    #[serde(default, skip_serializing_if = "is_default")]
    pub namespace: Option<String>,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "`programs` is a folder, or the name of an image for each program")]
pub(crate) enum Programs {
    Folder(PathBuf),
    Images(BTreeMap<String, String>),
}

impl ControlPlane {
    pub fn paths_mut(&mut self) -> Vec<&mut PathBuf> {
        let mut paths = Vec::new();
        if let Programs::Folder(folder) = &mut self.programs {
            paths.push(folder);
        }

        for entry in &mut self.changes {
            if let Entry::Test(own) = entry {
                paths.push(&mut own.test);
            }
        }
        paths
    }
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

    /// Whether it runs the real control plane.
    pub const fn has_control_plane(&self) -> bool {
        self.control_plane.is_some()
    }

    pub(crate) fn changes(&self) -> &[Change] {
        &self.deployment.changes
    }

    /// Call it once the manifests are read.
    pub(super) fn read_changes(&mut self) -> Result<(), String> {
        let Some(plane) = &self.control_plane else { return Ok(()) };

        changes::read(&plane.changes, &mut self.deployment)?;
        self.add_secrets_of_changes();
        Ok(())
    }

    /// A diff of the objects can show what the changes have written.
    fn add_secrets_of_changes(&mut self) {
        let mut commands = Vec::new();
        for change in self.changes() {
            if let Action::Kubectl(words) = &change.action {
                commands.push(words.clone());
            }
        }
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

        match plane.ignore.iter().find(|pattern| !pattern.contains('/')) {
            Some(pattern) => {
                Err(format!("control_plane: ignore: write {pattern:?} as `TYPE/NAME` or `TYPE/NAME:FIELD`"))
            }
            None => Ok(()),
        }
    }
}
