//! The features and settings that a run uses, as coverage markers. A hunt names those that no storm had.

use stormglass_cache::wire::WriteType;
use stormglass_kube::fluid::api::Mount;

use super::mounts::is_writable;
use super::params::Schedule;
use super::usage::Pace;
use super::{Parameters, Scenario, Step, UnderStore};
use crate::scenario::program::Program;

pub(crate) const WRITE_TYPES: [&str; 4] = ["MUST_CACHE", "ASYNC_THROUGH", "CACHE_THROUGH", "THROUGH"];

type Setting = (&'static str, fn(&Scenario) -> bool);

const SETTINGS: [Setting; 20] = [
    ("one master", |run| run.runtime.masters() == 1),
    ("five masters", |run| run.runtime.masters() == 5),
    ("a shared journal", |run| run.spec.tachyon.is_some()),
    ("a journal on a claim", |run| run.runtime.has_claim()),
    ("two tiers", |run| run.runtime.tieredstore().levels.len() > 1),
    ("FUSE recovery", |run| run.spec.kubernetes.as_ref().is_some_and(|spec| spec.fuse_recovery)),
    ("an attribute cache", |run| !run.spec.parameters.client.attribute_cache.0.is_zero()),
    ("a short retry budget", |run| {
        run.spec.parameters.client.retry_budget.0 < Parameters::default().client.retry_budget.0
    }),
    ("FIFO scheduling", |run| run.spec.parameters.schedule == Schedule::Fifo),
    ("load around the faults", |run| run.spec.usage.is_some_and(|usage| usage.pace == Pace::AroundFaults)),
    ("shared mounts", |run| run.spec.usage.is_some_and(|usage| usage.shared_mounts)),
    ("a shared store", |run| run.spec.usage.is_some_and(|usage| usage.shared_store)),
    ("protocol version 1", |run| begins_with_protocol(run, 1)),
    ("protocol version 2", |run| begins_with_protocol(run, 2)),
    ("protocol version 3", |run| begins_with_protocol(run, 3)),
    ("writes to a bucket", |run| written_store(run).is_some_and(UnderStore::is_bucket)),
    ("writes to a directory", |run| written_store(run).is_some_and(UnderStore::is_directory)),
    ("a disruption budget", |run| creates(run, "PodDisruptionBudget")),
    ("a DataLoad", |run| creates(run, "DataLoad")),
    ("a DataBackup", |run| creates(run, "DataBackup")),
];

/// A run has at most one feature of each of these groups.
pub(crate) const ALTERNATIVES: [&[&str]; 4] = [
    &WRITE_TYPES,
    &["one master", "five masters"],
    &["protocol version 1", "protocol version 2", "protocol version 3"],
    &["writes to a bucket", "writes to a directory"],
];

fn begins_with_protocol(run: &Scenario, version: u16) -> bool {
    run.spec.upgrade.is_some_and(|upgrade| upgrade.from_protocol == version)
}

/// The writable mount in which the clients work.
pub(crate) fn written_mount(run: &Scenario) -> Option<&Mount> {
    let mut mounts = run.dataset.spec.mounts.iter().filter(|mount| is_writable(mount));
    mounts.find(|mount| run.spec.workload.root.starts_with(&mount.path()))
}

/// The store of that mount.
pub(crate) fn written_store(run: &Scenario) -> Option<&UnderStore> {
    let mount = written_mount(run)?;
    run.spec.under_stores.iter().find(|store| store.serves(&mount.mount_point))
}

/// Whether a manifest has an object of this kind, or a file that a command names.
fn creates(run: &Scenario, kind: &str) -> bool {
    let line = format!("kind: {kind}");
    let is_named = |path: &str| {
        let name = path.rsplit('/').next().unwrap_or(path);
        run.spec.steps.iter().any(|step| matches!(step, Step::Run(typed) if typed.command.text().contains(name)))
    };

    run.spec.manifests.iter().any(|source| run.text_of(source).contains(&line))
        || run.files.iter().any(|(path, text)| text.contains(&line) && is_named(path))
}

/// The feature that a marker stands for, wherever it ran.
pub(crate) fn named_by(marker: &str) -> Option<&str> {
    Some(marker.strip_prefix("feature: ")?.trim_end_matches(" on hosts").trim_end_matches(" on Kubernetes"))
}

/// Each marker, and whether the run has it.
fn markers(run: Option<&Scenario>) -> impl Iterator<Item = (String, bool)> {
    let has = |test: &dyn Fn(&Scenario) -> bool| run.is_some_and(test);
    let written = run.and_then(|run| Some(run.options_of(written_mount(run)?).write_type()));
    let mut all = Vec::from(SETTINGS.map(|(name, test)| (name.to_owned(), has(&test))));
    for (place, kubernetes) in [("hosts", false), ("Kubernetes", true)] {
        let here = has(&|run| run.spec.kubernetes.is_some() == kubernetes);
        all.extend(WRITE_TYPES.map(|name| (format!("{name} on {place}"), here && written == WriteType::of(name))));
        // Only Tachyon has jobs, and it runs on hosts.
        for program in Program::ALL.into_iter().filter(|program| !kubernetes || *program != Program::Jobs) {
            all.push((
                format!("`{}` on {place}", program.name()),
                here && has(&|run| run.spec.workload.all().any(|own| own == program)),
            ));
        }
    }
    all.into_iter().map(|(name, used)| (format!("feature: {name}"), used))
}

pub(crate) fn all() -> impl Iterator<Item = String> {
    markers(None).map(|(name, _)| name)
}

pub(crate) fn used(run: &Scenario) -> impl Iterator<Item = String> {
    markers(Some(run)).filter_map(|(name, used)| used.then_some(name))
}
