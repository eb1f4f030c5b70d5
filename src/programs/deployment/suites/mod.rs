//! An operator's own tests, in the formats of Chainsaw and kuttl. Their steps become `changes`.
//!
//! | module | job |
//! |---|---|
//! | `chainsaw`, `kuttl` | the files of each tool |
//! | `bindings` | the expressions in Chainsaw's files |
//! | `keys` | which keys act |
//!
//! Each step, key and file that does not act gets a warning with its place.

mod bindings;
mod chainsaw;
mod keys;
mod kuttl;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use serde_json::json;

use super::Deployment;
use super::changes::{Action, InNamespace};
use super::idle_keys::IdleKeys;
use super::yaml::{self, Node};
use crate::scenario::{read_text, tidy};

/// The commands of kubectl that a test may run. The others only print, or need a file or a container.
const VERBS: [&str; 9] = ["annotate", "create", "delete", "label", "patch", "rollout", "scale", "set", "wait"];
/// A namespace's name has at most 63 characters, and a number may follow this part.
const LONGEST_NAME: usize = 56;
/// The files that configure a whole suite, and how many folders above a test they are looked for.
const CONFIGURATIONS: [&str; 2] = [".chainsaw.yaml", "kuttl-test.yaml"];
const CONFIGURATION_LEVELS: usize = 5;
/// kuttl fills in the files with this ending.
const TEMPLATE_ENDING: &str = ".gotmpl.yaml";

pub struct Test {
    pub name: String,
    pub namespace: String,
    pub steps: Vec<Step>,
}

pub struct Step {
    /// The name of its file, and its line.
    pub place: String,
    pub action: Action,
    /// Whether an earlier step is left out.
    pub follows_gap: bool,
}

/// The entries of a folder, in the order of their names.
fn entries_of(folder: &Path) -> BTreeSet<PathBuf> {
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// The tests at or below a path: the file of each test of Chainsaw, and the folder of each test of kuttl.
pub fn find(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return if chainsaw::is_test(path) { vec![path.into()] } else { Vec::new() };
    }

    let entries = entries_of(path);
    let mut all = Vec::from_iter(entries.iter().find(|entry| chainsaw::is_test(entry)).cloned());
    if all.is_empty() && kuttl::is_test(path) {
        return vec![path.into()];
    }

    let folders = Vec::from_iter(entries.into_iter().filter(|entry| entry.is_dir() && !entry.is_symlink()));
    let below = Vec::from_iter(folders.iter().map(|folder| find(folder)));
    if !all.is_empty() {
        // The numbered files in a folder of Chainsaw are those that its tests name.
        all.extend(below.into_iter().flatten().filter(|test| test.is_file()));
        return all;
    }

    let is_suite_of_kuttl = folders.iter().zip(&below).any(|(folder, found)| found.contains(folder));
    for (folder, found) in folders.into_iter().zip(below) {
        // Alone, a folder of numbered files without an assertion could be one of manifests.
        if found.is_empty() && is_suite_of_kuttl && kuttl::has_steps(&folder) {
            all.push(folder);
        }
        all.extend(found);
    }
    all
}

/// Reads a path that [`find`] has given. `is_taken` tells whether an earlier test has a namespace.
pub fn read(
    path: &Path,
    namespace: Option<&str>,
    is_taken: &dyn Fn(&str) -> bool,
    deployment: &mut Deployment,
) -> Result<Vec<Test>, String> {
    let mut reader = Reader {
        deployment,
        folder: if path.is_file() { path.with_file_name("") } else { path.into() },
        namespace,
        is_taken,
        tests: Vec::new(),
        has_gap: false,
        idle: IdleKeys::default(),
        files: BTreeSet::new(),
    };

    if path.is_file() {
        chainsaw::read(path, &mut reader)?;
    } else {
        kuttl::read(path, &mut reader)?;
    }

    reader.deployment.warnings.extend(reader.idle.warnings());
    if let Some(file) = configuration_above(&reader.folder) {
        let warning = format!("{}: the configuration of the suite is left out", file.display());
        reader.deployment.warnings.insert(warning);
    }
    Ok(reader.tests)
}

/// The nearest one within the checkout.
fn configuration_above(test: &Path) -> Option<PathBuf> {
    for folder in test.ancestors().take(CONFIGURATION_LEVELS) {
        let found = CONFIGURATIONS.iter().map(|name| folder.join(name)).find(|file| file.is_file());
        if found.is_some() || folder.join(".git").exists() {
            return found;
        }
    }
    None
}

/// The object with only its type, its namespace, and its name or else its labels.
pub fn identity_of(InNamespace { object, namespace }: InNamespace) -> InNamespace {
    let mut metadata = object["metadata"].as_object().cloned().unwrap_or_default();
    let selector = if metadata.contains_key("name") { "name" } else { "labels" };
    metadata.retain(|key, value| (key == selector || key == "namespace") && !value.is_null());

    let object = json!({"apiVersion": object["apiVersion"], "kind": object["kind"], "metadata": metadata});
    InNamespace { object, namespace }
}

/// What the readers of both formats add their steps to.
struct Reader<'a> {
    deployment: &'a mut Deployment,
    /// The folder of the test. All relative paths start there, also those in a step template.
    folder: PathBuf,
    /// The one that the scenario names.
    namespace: Option<&'a str>,
    is_taken: &'a dyn Fn(&str) -> bool,
    tests: Vec<Test>,
    /// Whether a step of the present test is left out.
    has_gap: bool,
    idle: IdleKeys,
    /// The files whose objects were asked for.
    files: BTreeSet<PathBuf>,
}

impl Reader<'_> {
    /// `own_namespace` is the one that the test asks for.
    fn begin_test(&mut self, name: &str, own_namespace: Option<&str>) {
        let letters = name.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        let usual = format!("test-{}", &letters[..letters.len().min(LONGEST_NAME - "test-".len())]);
        let usual = usual.trim_end_matches('-');

        let is_free = |name: &String| !(self.is_taken)(name) && self.tests.iter().all(|test| test.namespace != *name);
        let mut drawn = [usual.to_owned()].into_iter().chain((2..).map(|number| format!("{usual}-{number}")));
        let namespace = own_namespace.or(self.namespace).map(String::from).or_else(|| drawn.find(is_free));

        self.tests.push(Test { name: name.into(), namespace: namespace.unwrap_or_default(), steps: Vec::new() });
        self.has_gap = false;
    }

    fn namespace(&self) -> String {
        self.tests.last().map(|test| test.namespace.clone()).unwrap_or_default()
    }

    fn add(&mut self, at: &Node, action: Action) {
        self.deployment.add_to_digest(&digested(&action));

        let file = at.file.path.file_name().unwrap_or_default().to_string_lossy();
        let step = Step { place: format!("{file}:{}", at.line), action, follows_gap: self.has_gap };
        if let Some(test) = self.tests.last_mut() {
            test.steps.push(step);
        }
    }

    fn warn(&mut self, at: &Node, what: impl Display) {
        self.deployment.warnings.insert(at.error(what));
    }

    /// For a step that later steps may rely on.
    fn leave_out(&mut self, at: &Node, what: impl Display) {
        self.warn(at, format_args!("{what} is left out"));
        self.has_gap = true;
    }

    /// The objects in a file, in the files of a folder, or in the files that match a pattern. None for a URL.
    fn objects_at(&mut self, path: &Node, written: &str) -> Result<Option<Vec<Node>>, String> {
        if written.contains("://") {
            self.leave_out(path, "the file at a URL");
            return Ok(None);
        }

        let whole = self.folder.join(written);
        let pattern = whole.file_name().unwrap_or_default().to_string_lossy();
        let mut files = BTreeSet::from([whole.clone()]);
        if whole.is_dir() {
            files = entries_of(&whole);
            files.retain(|file| file.extension().is_some_and(|end| end == "yaml" || end == "yml"));
        } else if pattern.contains('*') {
            files = entries_of(&whole.with_file_name(""));
            files.retain(|file| {
                stormglass_kernel::runtime::matches(&pattern, &file.file_name().unwrap_or_default().to_string_lossy())
            });
        }
        if files.is_empty() {
            return Err(path.error("no file matches"));
        }

        let mut objects = Vec::new();
        for file in files {
            objects.extend(self.objects_in(&file).map_err(|why| path.error(why))?);
        }
        Ok(Some(objects))
    }

    /// The objects in a file. A template of kuttl is left out if it needs more than the test's namespace.
    fn objects_in(&mut self, file: &Path) -> Result<Vec<Node>, String> {
        self.files.insert(tidy(file));
        if !file.to_string_lossy().ends_with(TEMPLATE_ENDING) {
            return objects_in(file);
        }

        let mut text = read_text(file)?;
        for action in ["{{ .Namespace }}", "{{.Namespace}}"] {
            text = text.replace(action, &self.namespace());
        }

        if let Some(index) = text.lines().position(|line| line.contains("{{")) {
            let place = format!("{}:{}", file.display(), index + 1);
            self.deployment.warnings.insert(format!("{place}: the file that only kuttl can fill in is left out"));
            self.has_gap = true;
            return Ok(Vec::new());
        }
        Ok(yaml::parse(&text, file, file)?.into_iter().flat_map(|document| items_of(document.root)).collect())
    }

    /// A command or a script is read if it is one plain call of kubectl. Returns whether it is.
    fn add_command(&mut self, at: &Node, kind: &str, words: Option<Vec<String>>) -> bool {
        let arguments = match words.as_deref() {
            Some([program, arguments @ ..]) if program == "kubectl" => arguments,
            _ => &[],
        };

        let names_file = |word: &String| {
            word.starts_with("--from-") && !word.starts_with("--from-literal")
                || ["-f", "-k", "--filename", "--patch-file"].iter().any(|flag| word.split('=').next() == Some(flag))
        };
        let verb = arguments.iter().position(|word| VERBS.contains(&word.as_str()));
        // Only the flag for the namespace may stand before the verb.
        let verb = verb.filter(|place| *place == 0 || *place <= 2 && arguments[0].starts_with('-'));

        let Some(verb) = verb.filter(|_| !arguments.iter().any(names_file)) else {
            self.leave_out(at, format_args!("the `{kind}`"));
            return false;
        };

        let mut own = arguments.to_vec();
        own.rotate_left(verb);
        self.add(at, Action::of_command(own));
        true
    }

    /// The words of a script that has one command, and needs nothing of a shell but `$NAMESPACE`.
    fn words_of(&self, script: &str) -> Option<Vec<String>> {
        let script = script.replace("${NAMESPACE}", &self.namespace()).replace("$NAMESPACE", &self.namespace());
        let script = script.replace("\\\n", " ");
        let is_code = |line: &&str| !line.is_empty() && !line.starts_with('#') && !line.starts_with("set -");

        let [line] = Vec::from_iter(script.lines().map(str::trim).filter(is_code))[..] else { return None };
        let has_shell_syntax = line.split('\'').step_by(2).any(|part| part.contains(|c| "|&;<>$`".contains(c)));
        shlex::split(line).filter(|_| !has_shell_syntax)
    }
}

fn objects_in(file: &Path) -> Result<Vec<Node>, String> {
    Ok(yaml::read(file, file)?.into_iter().flat_map(|document| items_of(document.root)).collect())
}

/// The objects in a `List`, or else the object itself.
fn items_of(object: Node) -> Vec<Node> {
    if object.text_at("kind") == Ok(Some("List")) { object.items_at("items").to_vec() } else { vec![object] }
}

/// A plan has the digest, so that leaves out what may be a secret.
fn digested(action: &Action) -> String {
    match action {
        Action::Write(_, own) | Action::Assert(own) | Action::Deny(own) if own.object["kind"] == "Secret" => {
            own.subject()
        }
        Action::Kubectl(words) => words.first().cloned().unwrap_or_default(),
        _ => json!(action).to_string(),
    }
}
