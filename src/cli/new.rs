//! `stormglass new`: a scenario to start from.

use std::path::Path;

use super::scenario::FOLDER;
use super::{BAD_INPUT, UNWRITTEN, os};
use crate::harness::search::files;
use crate::search::source;

const EXAMPLES: &str = "\
Examples:
  stormglass new my-cache-loses-a-worker
  stormglass run my-cache-loses-a-worker --seeds 0..100";

/// The scenario that is copied: it is there to be read.
const MODEL: &str = "a-first-scenario";

/// Create a commented starter scenario and its manifests.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Scenario name: letters, digits and `-`. The file is `scenarios/NAME.yaml`.
    name: String,
}

/// Writes it; nothing that is there is touched.
pub fn run(args: &Args) -> u8 {
    let name = &args.name;
    if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') || name.starts_with('-') {
        os::err(&format!("error: `{name}` is not a valid scenario name: use letters, digits and `-`\n"));
        return BAD_INPUT;
    }
    let paths = [
        (format!("{FOLDER}/{MODEL}.yaml"), format!("{FOLDER}/{name}.yaml")),
        (format!("{FOLDER}/manifests/{MODEL}/dataset.yaml"), format!("{FOLDER}/manifests/{name}/dataset.yaml")),
        (format!("{FOLDER}/manifests/{MODEL}/runtime.yaml"), format!("{FOLDER}/manifests/{name}/runtime.yaml")),
    ];
    if let Some((_, there)) = paths.iter().find(|(_, to)| os::exists(to)) {
        os::err(&format!("error: {there} already exists: choose another name\n"));
        return BAD_INPUT;
    }
    for (model, to) in &paths {
        let text = source::builtin(model).map(|text| String::from_utf8_lossy(text).replace(MODEL, name));
        let Some(text) = text else {
            os::err(&format!("error: this program was built without {model}\n"));
            return BAD_INPUT;
        };
        if let Err(error) = files::write(Path::new(to), &text) {
            os::lost(to, &error);
            return UNWRITTEN;
        }
        os::out(&format!("{to}\n"));
    }
    os::out(&format!("\nRun it with\n    {} run {name}\n", os::program()));
    0
}
