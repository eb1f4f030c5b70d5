//! The files of a scenario that a failure folder must not copy, since people share and upload such a folder.

use std::path::{Path, PathBuf};

use super::source;
use crate::harness::search::files::{absolute, is_private};
use crate::outcome::redact::redactor;
use crate::scenario::Scenario;
use crate::scenario::documents::objects_in;

/// Where a file that the scenario names is.
fn path_of(scenario: &Scenario, name: &str) -> PathBuf {
    Path::new(&scenario.path).with_file_name("").join(name)
}

/// Whether others may not read the scenario or one of its files. A plan repeats parts of those.
pub fn has_any(scenario: &Scenario) -> bool {
    is_private(Path::new(&scenario.path)) || scenario.files.keys().any(|name| is_private(&path_of(scenario, name)))
}

/// Makes a plan refer to each file that is private or has a credential. The plan no longer has the text of those.
pub fn refer_to_them(plan: &mut Scenario) {
    let redactor = redactor(plan);
    let mut spec = plan.spec.clone();
    let mut referred = Vec::new();

    for name in spec.files_mut() {
        let Some(text) = plan.files.get(name) else { continue };
        let path = path_of(plan, name);
        let whole_path = absolute(&path.to_string_lossy());

        let is_built_in = source::builtin(&whole_path) == Some(text.as_bytes());
        let has_credential =
            redactor.text(text) != *text || objects_in(text).iter().any(|object| object["kind"] == "Secret");
        if !is_built_in && path.exists() && (has_credential || is_private(&path)) {
            referred.push(std::mem::replace(name, whole_path));
        }
    }

    plan.spec = spec;
    plan.files.retain(|name, _| !referred.contains(name));
}
