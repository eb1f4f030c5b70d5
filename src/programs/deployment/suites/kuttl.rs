//! A test of kuttl: a folder whose files begin with the number of their step.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::json;
use stormglass_programs_kube::Write;

use super::keys::{REFERENCE, kuttl as keys};
use super::{Reader, TEMPLATE_ENDING, entries_of, identity_of, objects_in};
use crate::deployment::changes::{Action, InNamespace};
use crate::deployment::manifests::collect_of_test;
use crate::deployment::yaml::Node;
use crate::scenario::tidy;

/// What a file is for, in the order in which a step uses its files.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    Apply,
    Assert,
    Errors,
}

/// The number and the purpose in a name such as `01-assert-pods.yaml`. None for a name that kuttl ignores.
fn parse_name(path: &Path) -> Option<(Option<u64>, Purpose)> {
    let name = path.file_name()?.to_str()?;
    let stem = name.strip_suffix(TEMPLATE_ENDING).or(name.strip_suffix(".yaml")).unwrap_or(name);
    if stem.contains('.') {
        return None;
    }

    let numbered = stem.split_once('-').and_then(|(number, rest)| Some((Some(number.parse().ok()?), rest)));
    let (number, rest) = numbered.unwrap_or((None, stem));
    let purpose = match rest.to_lowercase().split('-').next() {
        Some("assert") => Purpose::Assert,
        Some("errors") => Purpose::Errors,
        _ => Purpose::Apply,
    };
    Some((number, purpose))
}

/// The entry itself, or the entries of a folder.
fn files_of(entry: PathBuf) -> Vec<PathBuf> {
    if entry.is_dir() { Vec::from_iter(entries_of(&entry)) } else { vec![entry] }
}

/// By the number of a step: its files. In the folder of a step, the name of each file tells its own purpose.
fn steps_in(folder: &Path) -> BTreeMap<u64, Vec<(Purpose, PathBuf)>> {
    let mut steps: BTreeMap<_, Vec<_>> = BTreeMap::new();

    for entry in entries_of(folder) {
        let Some((Some(number), _)) = parse_name(&entry) else { continue };
        for file in files_of(entry) {
            if let Some((_, purpose)) = parse_name(&file) {
                steps.entry(number).or_default().push((purpose, file));
            }
        }
    }
    steps
}

pub fn has_steps(folder: &Path) -> bool {
    !steps_in(folder).is_empty()
}

/// Manifests may be numbered too, but they have neither an assertion nor an object of kuttl.
pub fn is_test(folder: &Path) -> bool {
    let has_own_object = |file: &Path| objects_in(file).unwrap_or_default().iter().any(is_of_kuttl);
    steps_in(folder).values().flatten().any(|(purpose, file)| *purpose != Purpose::Apply || has_own_object(file))
}

fn is_of_kuttl(object: &Node) -> bool {
    let version = object.text_at("apiVersion").ok().flatten().unwrap_or_default();
    let is_step = matches!(object.text_at("kind"), Ok(Some("TestStep" | "TestAssert" | "TestFile")));
    is_step && ["kuttl.dev/", "kudo.dev/"].iter().any(|group| version.starts_with(group))
}

pub fn read(folder: &Path, reader: &mut Reader<'_>) -> Result<(), String> {
    reader.begin_test(&folder.file_name().unwrap_or_default().to_string_lossy(), None);

    for files in steps_in(folder).into_values() {
        let mut objects = Vec::new();
        for (purpose, file) in files {
            objects.extend(reader.objects_in(&file)?.into_iter().map(|object| (purpose, object)));
        }

        // A step deletes first, and then runs its commands. Its objects come after those.
        for (_, own) in Vec::from_iter(objects.extract_if(.., |(_, object)| is_of_kuttl(object))) {
            match own.text_at("kind")? {
                Some("TestStep") => objects.extend(read_step(&own, reader)?),
                Some("TestAssert") => name_other_checks(&own, reader)?,
                _ => reader.leave_out(&own, "the `TestFile`"),
            }
        }

        objects.sort_by_key(|(purpose, _)| *purpose);
        for (purpose, object) in objects {
            object.required("apiVersion")?;
            object.required("kind")?;

            let own = InNamespace { object: object.json(), namespace: reader.namespace() };
            let action = match purpose {
                Purpose::Apply => {
                    collect_of_test(reader.deployment, &object)?;
                    Action::Write(Write::Apply, own)
                }
                Purpose::Assert => Action::Assert(own),
                Purpose::Errors => Action::Deny(own),
            };
            reader.add(&object, action);
        }
    }

    name_unused_files(folder, reader);
    Ok(())
}

fn name_unused_files(folder: &Path, reader: &mut Reader<'_>) {
    for file in entries_of(folder).into_iter().flat_map(files_of) {
        let is_yaml = file.extension().is_some_and(|ending| ending == "yaml" || ending == "yml");
        if is_yaml && !reader.files.contains(&tidy(&file)) {
            let warning = format!("{}: the file is left out, since it is no part of a step", file.display());
            reader.deployment.warnings.insert(warning);
        }
    }
}

/// Whether a command has kubectl's flag for the namespace.
fn names_namespace(words: &[String]) -> bool {
    words.iter().any(|word| word.starts_with("-n") || word.split('=').next() == Some("--namespace"))
}

/// Returns the objects in the files that the step names.
fn read_step(step: &Node, reader: &mut Reader<'_>) -> Result<Vec<(Purpose, Node)>, String> {
    reader.check_keys(step, &keys::STEP)?;

    for reference in step.items_at("delete") {
        reader.check_keys(reference, &REFERENCE)?;
        let fields = reference.json();
        let object = json!({
            "apiVersion": reference.required("apiVersion")?.text()?,
            "kind": reference.required("kind")?.text()?,
            "metadata": fields,
        });
        reader.add(reference, Action::Delete(identity_of(InNamespace { object, namespace: reader.namespace() })));
    }

    for command in step.items_at("commands") {
        reader.check_keys(command, &keys::COMMAND)?;
        let kind = if command.get("script").is_some() { "script" } else { "command" };
        let may_fail = command.flag_at("ignoreFailure")? == Some(true) || command.flag_at("background")? == Some(true);

        let mut words = reader.words_of(command.required(kind)?.text()?).filter(|_| !may_fail);
        if let Some(words) = &mut words
            && command.flag_at("namespaced")? == Some(true)
            && !names_namespace(words)
        {
            words.extend(["--namespace".into(), reader.namespace()]);
        }
        reader.add_command(command, kind, words);
    }

    let mut objects = Vec::new();
    for (key, purpose) in [("apply", Purpose::Apply), ("assert", Purpose::Assert), ("error", Purpose::Errors)] {
        for entry in step.items_at(key) {
            if entry.is_map() {
                reader.check_keys(entry, &keys::FILE)?;
            }
            if entry.flag_at("shouldFail")? == Some(true) {
                reader.warn(entry, "the write that must fail is left out");
                continue;
            }

            let path = entry.get("file").unwrap_or(entry);
            objects
                .extend(reader.objects_at(path, path.text()?)?.into_iter().flatten().map(|object| (purpose, object)));
        }
    }
    Ok(objects)
}

fn name_other_checks(assertion: &Node, reader: &mut Reader<'_>) -> Result<(), String> {
    for key in ["commands", "assertAll", "assertAny"] {
        for check in assertion.items_at(key) {
            reader.leave_out(check, format_args!("the check under `{key}`"));
        }
    }
    reader.check_keys(assertion, &keys::ASSERTION)
}
