//! From files to a [`Scenario`] that can be run.
//!
//! Reading is the caller's, so that tests need no disk. Mistakes of form stop at the first; mistakes of sense (a host that
//! is not there, an even number of masters) are all told at once.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;
use stormglass_kube::kind::fields::jvm_properties;

use super::as_file::AS_WRITTEN;
use super::check::{self, Problem};
use super::diagnostic::Diagnostic;
use super::manifest::ManifestSource;
use super::objects::Objects;
use super::profile;
use super::yaml::{Document, text_of};
use super::{Access, Scenario, Spec, mounts, on_hosts, properties, tachyon};
use crate::harness::search::failures::dashed;

/// Gives the bytes of a file, or why there are none.
pub type Reader<'a> = &'a dyn Fn(&str) -> Result<Vec<u8>, String>;

/// Everything that is wrong with a scenario; at least one mistake.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.iter().map(|d| d.render(false)).collect::<Vec<_>>().join("\n\n"))]
pub struct LoadError(pub Vec<Diagnostic>);

impl From<Diagnostic> for LoadError {
    fn from(mistake: Diagnostic) -> Self {
        Self(vec![mistake])
    }
}

/// A manifest and where it was written.
#[derive(Clone)]
pub(crate) struct Found<T> {
    pub document: Document,
    pub object: T,
}

/// Reads the scenario at `path` and its manifests.
///
/// # Errors
/// Every mistake that was found, each with its place and what to write instead.
pub fn load(path: &str, read: Reader<'_>) -> Result<Scenario, LoadError> {
    load_for(path, read, None)
}

/// As [`load`], to run on the real Alluxio in `upstream` if that is given.
pub fn load_for(path: &str, read: Reader<'_>, upstream: Option<&str>) -> Result<Scenario, LoadError> {
    let whole = |message: String| Diagnostic { path: path.into(), place: None, message, help: String::new() };
    let bytes = read(path).map_err(|why| whole(format!("cannot read it: {why}")))?;
    parse_for(path, text_of(path, bytes)?, read, upstream)
}

/// The scenario that `text` holds, as if it had been read from `path`.
///
/// # Errors
/// As [`load`].
pub fn parse(path: &str, text: String, read: Reader<'_>) -> Result<Scenario, LoadError> {
    parse_for(path, text, read, None)
}

pub(crate) fn parse_for(
    path: &str,
    text: String,
    read: Reader<'_>,
    upstream: Option<&str>,
) -> Result<Scenario, LoadError> {
    let document = Document::whole(path, text);
    let whole = document.parse::<Value>().unwrap_or_default();
    let mut spec: Spec = document.parse()?;
    let profile = spec.profile;
    none(tell(&document, check::size(&spec)))?;
    let (objects, files) = read_all(path, &document, &spec, read, upstream.is_some())?;
    transcripts(&spec, &files).map_err(|mistake| Diagnostic { path: beside(path, &mistake.path), ..mistake })?;
    let mut notes = objects.notes();
    let mut pairs = match &spec.tachyon {
        None => objects.pairs(&document)?,
        Some(tachyon) => {
            let env = files.get(&tachyon.env).cloned().unwrap_or_default();
            let env = Document::whole(&beside(path, &tachyon.env), env);
            let (dataset, runtime, idle) = tachyon::read(tachyon, &spec, &env)?;
            notes.extend(idle);
            // What is wrong beyond the file's form is the scenario's to mend.
            vec![(
                Found { document: document.clone(), object: dataset },
                Found { document: document.clone(), object: runtime },
            )]
        }
    };
    for (dataset, runtime) in &mut pairs {
        none(tell(&runtime.document, check::pods(&runtime.object)))?;
        mounts::use_file_server(&mut spec.under_stores, &mut dataset.object.spec);
    }
    let mut problems = check::spec(path, &spec);
    let (dataset, runtime) = &pairs[0];
    let mut written = Vec::new();
    leaves(&whole, "", &mut written);
    let is_written = |pointer: &str| written.iter().any(|own| own == pointer);
    // Plans of earlier releases leave out a root of /work.
    let is_plan = spec.is_plan();
    notes.extend(mounts::fit_workload(
        &mut spec.workload,
        &dataset.object.spec,
        is_plan || is_written("/workload/root"),
    ));
    // Real Alluxio lacks the removed properties, whatever the profile says.
    let release = upstream.map_or(profile, |_| Some(profile::Profile::Alluxio29));
    let set = properties::adopt((&runtime.object, release), &mut spec.parameters, |own| {
        is_written(&format!("/parameters{own}"))
    });
    let set = set.map_err(|problems| LoadError(tell(&runtime.document, problems)))?;
    let is_interval_chosen = is_written("/parameters/raft/snapshot_every") || set.contains(&"/raft/snapshot_every");
    if spec.storm.is_none() && !is_plan && !is_interval_chosen {
        spec.parameters.raft.fit_snapshots(spec.workload.paths);
    }
    if let Some(storm) = &mut spec.storm {
        written.extend(set.iter().map(|own| format!("/parameters{own}")));
        storm.vary.written = written;
    }
    if pairs.len() > 1 {
        notes.push(format!(
            "clients, targets and the cache's oracles follow the first dataset, {}",
            dataset.object.metadata.name
        ));
    }
    let mut scenario = Scenario {
        path: path.into(),
        spec,
        dataset: dataset.object.clone(),
        runtime: runtime.object.clone(),
        files,
        notes,
        is_as_written: whole["verdict"] == AS_WRITTEN,
        upstream: upstream.map(String::from),
        written_parameters: whole["parameters"].clone(),
    };
    if whole.pointer("/storm/without").is_some() {
        scenario.drop_faults_without_target();
    }
    scenario.drop_recovery_of_link();
    scenario.notes.extend(scenario.foreign_profile().into_iter().chain(scenario.ignored_properties()));
    scenario.notes.extend(scenario.journal_note());
    scenario.notes.extend(on_hosts::note(&scenario).filter(|_| upstream.is_none()));
    // A storm on hosts may still draw its store.
    let is_settled = scenario.spec.storm.is_none() || scenario.spec.kubernetes.is_some();
    if scenario.spec.usage.is_some_and(|usage| usage.shared_store && is_settled)
        && let Some(why) = scenario.why_no_shared_store()
    {
        let message = format!("another program cannot share the store: {why}");
        problems.push(Problem { place: "usage.shared_store".into(), message, help: "remove this key".into() });
    }
    if scenario.spec.access == Some(Access::Mount) && scenario.spec.kubernetes.is_none() {
        let message = "the mount is that of a pod, and needs Kubernetes".into();
        problems.push(Problem { place: "access".into(), message, help: check::ADD_KUBERNETES.into() });
    }
    for wrong in scenario.spec.known.iter().filter(|signature| dashed(signature) != **signature) {
        let message = format!("{wrong:?} is not a signature");
        problems.push(Problem { place: "known".into(), message, help: "write the name of a failure folder".into() });
    }
    if profile.is_some() && (scenario.spec.storm.is_some() || scenario.spec.tachyon.is_some()) {
        let message = "a storm and Tachyon are judged by what our own cache promises".into();
        problems.push(Problem { place: profile::KEY.into(), message, help: "leave `profile` out".into() });
    }
    for unused in scenario.spec.inline_files.keys().filter(|name| !scenario.files.contains_key(*name)) {
        let message = format!("the scenario does not name the file {unused:?}");
        let help = "list it under `manifests` or `kubernetes.files`".into();
        problems.push(Problem { place: "inline_files".into(), message, help });
    }
    if upstream.is_some() {
        scenario.notes.extend(scenario.spec.note_on_simulated_keys().map(String::from));
    }
    problems.extend(check::planted(&scenario));
    problems.extend(check::names(&scenario));
    problems.extend(check::credentials(&scenario));
    let mut mistakes = tell(&document, problems);
    for (dataset, runtime) in pairs {
        let own = Scenario { dataset: dataset.object, runtime: runtime.object, ..scenario.clone() };
        mistakes.extend(tell(&dataset.document, check::dataset(&own)));
        mistakes.extend(tell(&runtime.document, check::runtime(&own)));
    }
    none(mistakes).map(|()| scenario)
}

/// Adds the JSON pointers of everything in `value` that is not a mapping.
pub(super) fn leaves(value: &Value, at: &str, found: &mut Vec<String>) {
    match value.as_object() {
        Some(fields) => fields.iter().for_each(|(name, value)| leaves(value, &format!("{at}/{name}"), found)),
        None => found.push(at.into()),
    }
}

/// The commands of scripts that a storm may draw are checked when its plan is read.
fn transcripts(spec: &Spec, files: &BTreeMap<String, String>) -> Result<(), Diagnostic> {
    for check in &spec.workload.final_checks {
        for script in check.scripts(files)?.iter().filter(|_| check.draw.is_none()) {
            script.actions(spec.kubernetes.is_some())?;
        }
    }
    Ok(())
}

/// Nothing, if there are no mistakes.
pub(crate) fn none(mistakes: Vec<Diagnostic>) -> Result<(), LoadError> {
    if mistakes.is_empty() { Ok(()) } else { Err(LoadError(mistakes)) }
}

pub(crate) fn tell(document: &Document, problems: Vec<Problem>) -> Vec<Diagnostic> {
    if problems.is_empty() {
        return Vec::new();
    }
    let places = document.places();
    let place = |mut problem: Problem| {
        if let Some(option) = jvm_option(document, &problem.place) {
            problem.place = option;
        }

        // The name of a property has dots of its own.
        let (way, name) =
            problem.place.split_once("properties.").map_or((&*problem.place, None), |(way, name)| (way, Some(name)));
        let (line, column) = places.value(way.split('.').chain(name.into_iter().flat_map(|name| ["properties", name])));
        document.mistake(line, column, problem.message, problem.help)
    };
    let mut mistakes: Vec<Diagnostic> = problems.into_iter().map(place).collect();
    mistakes.sort_by_key(|mistake| mistake.place.as_ref().map(|place| (place.line, place.column)));
    mistakes
}

/// The place of the option in `jvmOptions` that set the property at `place`, if one did.
fn jvm_option(document: &Document, place: &str) -> Option<String> {
    let (part, name) = place.split_once(".properties.")?;
    let pointer = format!("/{}", part.replace('.', "/"));

    let runtime: Value = document.parse_manifest().ok()?;
    let all = jvm_properties(runtime["kind"].as_str()?, &runtime);
    let last = all.iter().rfind(|property| property.part == pointer && property.name == name)?;

    Some(format!("{part}.jvmOptions.{}", last.index))
}

/// Reads the scenario's manifests, and the files that its steps may name.
fn read_all(
    path: &str,
    document: &Document,
    spec: &Spec,
    read: Reader<'_>,
    is_for_upstream: bool,
) -> Result<(Objects, BTreeMap<String, String>), LoadError> {
    let mut objects = Objects::new(spec.kubernetes.is_some());
    objects.is_for_upstream = is_for_upstream;
    objects.by_hand = spec.kubernetes.as_ref().is_some_and(|kubernetes| kubernetes.by_hand);
    let mut files = BTreeMap::new();
    let mut file = |place: String, name: &String, what: &str| {
        if let Some(text) = spec.inline_files.get(name) {
            files.insert(name.clone(), text.clone());
            return Ok(Document::whole(&format!("{path}, inline file {name}"), text.clone()));
        }

        let file = beside(path, name);
        let bytes = read(&file).map_err(|why| {
            let (line, column) = document.locate(&place);
            let help = format!("paths are relative to this file; looked for {file}");
            document.mistake(line, column, format!("cannot read this {what}: {why}"), help)
        })?;
        let text = text_of(&file, bytes)?;
        files.insert(name.clone(), text.clone());
        Ok::<_, LoadError>(Document::whole(&file, text))
    };
    let extra = spec.kubernetes.iter().flat_map(|kubernetes| &kubernetes.files);
    for (i, name) in extra.enumerate() {
        let whole = file(format!("kubernetes.files.{i}"), name, "file")?;
        whole.objects().iter().try_for_each(|part| objects.look(part))?;
    }
    for (i, check) in spec.workload.final_checks.iter().enumerate() {
        for (j, name) in check.files.iter().enumerate() {
            file(format!("workload.final_checks.{i}.files.{j}"), name, "transcript")?;
        }
    }
    if let Some(tachyon) = &spec.tachyon {
        file("tachyon.env".into(), &tachyon.env, "script")?;
    }
    for (i, source) in spec.manifests.iter().enumerate() {
        let whole = match source {
            ManifestSource::File(name) => file(format!("manifests.{i}"), name, "manifest")?,
            ManifestSource::Inline(text) => inline(document, &format!("manifests.{i}.inline"), text),
        };
        whole.objects().into_iter().try_for_each(|part| objects.add(part))?;
    }
    Ok((objects, files))
}

/// `name` seen from the directory of `path`.
fn beside(path: &str, name: &str) -> String {
    let dir = Path::new(path).parent().unwrap_or(Path::new(""));
    let joined: PathBuf = dir.join(name);
    joined.to_string_lossy().into_owned()
}

/// A document that is a block scalar of another one.
fn inline(scenario: &Document, place: &str, text: &str) -> Document {
    let (line, _) = scenario.locate(place);
    let indent = |l: &str| l.chars().take_while(|c| *c == ' ').count();
    let first = text.lines().enumerate().find(|(_, own)| !own.trim().is_empty());
    // The scalar is said to begin at its `|` or at its first line: look for that line from there on.
    let (before, own) = first.unwrap_or((0, ""));
    let below = scenario.source.lines().enumerate().skip(line.saturating_sub(1)).take(before + 3);
    let found = below.filter(|(_, whole)| !own.is_empty() && whole.trim() == own.trim()).last();
    let (lines, columns) =
        found.map_or((line, 0), |(i, whole)| (i - before.min(i), indent(whole).saturating_sub(indent(own))));
    Document {
        path: scenario.path.clone(),
        source: scenario.source.clone(),
        text: text.into(),
        lines: scenario.lines + lines,
        columns,
    }
}
