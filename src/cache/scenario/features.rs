//! The features and settings that a run uses, as coverage markers. A hunt names those that no storm had.

use super::mounts::is_writable;
use super::params::Schedule;
use super::{Parameters, Scenario};
use crate::cache::scenario::program::Program;
use crate::stack::wire::WriteType;

pub(crate) const WRITE_TYPES: [&str; 4] = ["MUST_CACHE", "ASYNC_THROUGH", "CACHE_THROUGH", "THROUGH"];

type Setting = (&'static str, fn(&Scenario) -> bool);

const SETTINGS: [Setting; 9] = [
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
];

/// Each marker, and whether the run has it.
fn markers(run: Option<&Scenario>) -> impl Iterator<Item = (String, bool)> {
    let has = |test: &dyn Fn(&Scenario) -> bool| run.is_some_and(test);
    let written = run.and_then(|run| {
        let mut mounts = run.dataset.spec.mounts.iter().filter(|mount| is_writable(mount));
        Some(run.options_of(mounts.find(|mount| run.spec.workload.root.starts_with(&mount.path()))?).write_type())
    });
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
