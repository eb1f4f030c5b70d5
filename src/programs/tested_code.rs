//! Tells whether two hunts test the same code, so that one may resume the other, or be merged with it.
//!
//! An image or a bind mount may hold a whole checkout. What hunts and other tools write there is no code.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;
use stormglass_kernel::{Image, runtime};
use stormglass_lab::harness::search::hunt::LOG;

use crate::deployment::Deployment;

/// These differ between two checkouts of one commit.
const FOLDERS_OF_TOOLS: [&str; 2] = [".git", "__pycache__"];
/// The list of a failure folder's runs, and that of a corpus's hunts.
const SEEN: &str = "seen.jsonl";
const HISTORY: &str = "history.jsonl";

/// A digest of the code in an image.
pub fn of_image(image: &Image) -> String {
    let outputs = BTreeSet::from_iter(runtime::paths_in(image).filter_map(output_folder_of));
    let is_in_output = |path: &Path| path.ancestors().any(|folder| outputs.contains(folder));

    runtime::digest_of_files(image, |path| !is_in_output(Path::new(path)) && !is_by_product(Path::new(path)))
}

/// The commands and the variables of a deployment, which `.env` and the environment can change. No secret enters a digest.
pub fn of_variables(deployment: &Deployment) -> String {
    let commands = deployment.containers.iter().map(|container| [&container.entrypoint, &container.command]);
    let mut texts = Vec::from_iter(commands.flatten().flatten().flatten().cloned());
    for (name, value) in deployment.environments.values().flatten() {
        texts.push(format!("{name}={value}"));
    }

    let secrets = Vec::from_iter(deployment.secrets.all().filter(|(_, name)| !name.is_empty()));
    for text in &mut texts {
        if secrets.iter().any(|(secret, _)| text.contains(secret)) {
            text.clear();
        }
    }
    json!(texts).to_string()
}

/// The folder of this file, if the file marks it as that of a hunt or of a failure.
fn output_folder_of(path: &str) -> Option<&Path> {
    let (folder, name) = path.rsplit_once('/')?;

    // With `--failures .`, the log lies beside the code.
    let is_top = folder.rfind('/').is_none_or(|last| last == 0);
    ([LOG, SEEN].contains(&name) && !is_top).then(|| Path::new(folder))
}

/// Whether it is a log, a file of a corpus, or a file of a tool.
fn is_by_product(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let is_digest = |stem: &str| stem.len() == 32 && stem.bytes().all(|byte| byte.is_ascii_hexdigit());

    let is_log = name.ends_with(".log") || name == "nohup.out" || name.starts_with("slurm-") && name.ends_with(".out");
    let is_of_corpus = name == HISTORY || name.strip_suffix(".json").is_some_and(is_digest);
    let is_of_tool = path.iter().any(|part| FOLDERS_OF_TOOLS.iter().any(|folder| part == *folder));
    is_log || name == LOG || is_of_corpus || is_of_tool
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest_with(paths: &[&str]) -> String {
        let checkout = Image::default().with_file("/content/app/main.py", "code");
        of_image(&paths.iter().fold(checkout, |image, path| image.with_file(path, "more")))
    }

    #[test]
    fn outputs_leave_the_digest_alone() {
        let outputs = [
            "/content/found/shard-1-of-2/hunt.jsonl",
            "/content/found/shard-1-of-2/index.html",
            "/content/all/crash/seen.jsonl",
            "/content/all/crash/crash.yaml",
            "/content/corpus/0123456789abcdef0123456789abcdef.json",
            "/content/.git/index",
            "/content/night.log",
        ];
        assert_eq!(digest_with(&outputs), digest_with(&[]));
    }

    #[test]
    fn code_changes_the_digest_even_beside_an_output() {
        assert_ne!(digest_with(&["/content/app/main.py"]), digest_with(&[]));
        assert_ne!(digest_with(&["/content/hunt.jsonl", "/content/a.out"]), digest_with(&["/content/hunt.jsonl"]));
    }
}
