//! Writes the keys `control_plane` and `ready` for an operator, its custom resources and its tests.

use std::path::{Path, PathBuf};

use serde_json::json;
use stormglass_lab::__private::Words;

use crate::deployment::{Deployment, changes, suites};
use crate::scenario::control_plane::{Entry, INSTALL, TestEntry};

/// The seconds between two steps of a test, and the least seconds of all faults.
const SECONDS_PER_STEP: usize = 15;
const LEAST_SECONDS: usize = 60;
/// Each run makes all steps, so a scenario with more tests gets a hint.
const MANY_TESTS: usize = 5;

pub struct Keys {
    pub lines: String,
    /// The value of `for`.
    pub lasting: String,
    pub coverage: Vec<String>,
}

/// None for manifests without an operator. The steps that are left out become warnings of the deployment.
pub fn keys(deployment: &mut Deployment, folders: &[PathBuf], has_command: bool) -> Result<Option<Keys>, String> {
    let Some(sign) = deployment.operators.sign.clone() else {
        if folders.is_empty() {
            return Ok(None);
        }
        return Err(
            "the manifests have no CRD, no webhook and no role that may write; name those of the operator".into()
        );
    };
    let mut coverage =
        vec![format!("{sign}, so the scenario runs the real control plane; install that here with `{INSTALL}`")];

    // A command of tests must pass before the faults, so it needs the objects from the boot on.
    let objects = deployment.operators.custom_objects.clone();
    let mut entries = Vec::new();
    let mut lines = String::new();
    for command in objects.iter().filter(|_| !has_command).map(|object| format!("create {object}")) {
        lines += &format!("    - {}\n", json!(command));
        entries.push(Entry::Command(Words::Text(command)));
    }

    let tests = Vec::from_iter(folders.iter().flat_map(|folder| suites::find(folder)));
    for test in &tests {
        let folder = if test.is_file() { test.with_file_name("") } else { test.clone() };
        lines += &format!("    - test: {}\n", json!(PathBuf::from_iter(Path::new("..").join(&folder).components())));
        entries.push(Entry::Test(TestEntry { test: test.clone(), namespace: None }));
    }
    changes::read(&entries, deployment)?;

    let mut lasting = "2m".to_owned();
    if !tests.is_empty() {
        let steps = deployment.changes.iter().filter(|change| change.is_paced).count();
        lasting = format!("{}s", LEAST_SECONDS.max(SECONDS_PER_STEP * (steps + 1)));
        coverage
            .push("covered: what your tests apply, assert and delete; each test gets a namespace of its own".into());
    }
    if tests.len() > MANY_TESTS {
        coverage.push(format!("each run makes all {} tests; with a few tests, a hunt makes more runs", tests.len()));
    }

    let example = objects.first().map_or("TYPE/NAME", String::as_str);
    let conditions = objects.iter().map(String::as_str).chain(objects.is_empty().then_some(example));
    let ready: String =
        conditions.map(|object| format!("#   - {}\n", json!(format!("{object} --for=condition=Ready")))).collect();

    let changes = if lines.is_empty() { "  # changes:\n".into() } else { format!("  changes:\n{lines}") };
    let example = example.escape_debug();
    let lines = format!(
        include_str!("control_plane.yaml.in"),
        install = INSTALL,
        changes = changes,
        example = example,
        ready = ready
    );
    Ok(Some(Keys { lines, lasting, coverage }))
}
