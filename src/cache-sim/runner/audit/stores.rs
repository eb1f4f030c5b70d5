//! Hands the changes of the writable under-stores to S17.

use std::collections::BTreeSet;

use stormglass_cache::wire::WriteType;
use stormglass_planted::thresholds::Threshold;

use crate::base::SimTime;
use crate::oracle::Reason;
use crate::oracle::evidence::Window;
use crate::oracle::fault_ledger::Cause;
use crate::oracle::model::within;
use crate::oracle::shared_store::{SharedStoreEvidence, is_shared};
use crate::oracle::store_keeps::StoreLog;
use crate::runner::Runner;
use crate::runner::Simulated;
use crate::scenario::fault::StoreFailure;
use crate::scenario::mounts::is_writable;
use crate::workload::outside::THEIRS;
use crate::world::store_log::{Author, Origin, StoreChange};

impl Runner<'_, Simulated<'_>> {
    /// The faults that only delayed a store's answers. Two faults that differ only in their answers have one cause.
    pub(super) fn slow_stores(&self) -> Vec<Cause> {
        let failures = &self.system.auditor.damage.failures;
        let only_delays =
            |cause: &&Cause| failures.iter().all(|(other, how)| other != *cause || *how == StoreFailure::Slow);

        failures.iter().map(|(cause, _)| cause).filter(only_delays).cloned().collect()
    }

    /// What another program has stored in the shared directory, and what is left of that.
    pub(super) fn shared_store_evidence(&self) -> SharedStoreEvidence {
        let Some(shared) = self.system.workload.shared_store() else { return SharedStoreEvidence::default() };

        let store = self.cluster.store_of(&self.system.lab, shared.url());
        let objects = store.map(|store| store.objects_below(shared.url())).unwrap_or_default();
        shared.evidence(objects.iter().map(|object| object.length).collect())
    }

    /// The host that has an address, if one still has it.
    fn as_host(&self, origin: Origin) -> Origin {
        let member = self.cluster.members.iter().find(|member| origin == Origin::Address(member.ip.into()));
        member.map_or(origin, |member| Origin::Host(member.host))
    }

    pub(super) fn store_logs(&mut self) -> Vec<StoreLog> {
        let (changes, scenario, mut logs) =
            (self.cluster.take_store_changes(&self.system.lab, self.scenario), self.scenario, Vec::new());
        for mount in scenario.dataset.spec.mounts.iter().filter(|mount| is_writable(mount)) {
            let (point, url) = (mount.path(), mount.mount_point.trim_end_matches('/'));
            // Operations under another name, or of another cluster, cannot be matched with the changes.
            let overlaps =
                |other: &String| within(other.trim_end_matches('/'), url) || within(url, other.trim_end_matches('/'));
            let aliases = |(own, other): &(String, String)| {
                (overlaps(other) || within(own, &point)) && (&**own, other.trim_end_matches('/')) != (&*point, url)
            };
            if self.system.auditor.ever_mounted.iter().any(aliases)
                || self.system.workload.recorder().foreign_mounts().iter().any(overlaps)
            {
                self.system.auditor.skip("S17", Reason::NoReference);
                continue;
            }
            let mut seen = BTreeSet::new();
            let mut own = |change: &StoreChange| {
                let rest = change.path.strip_prefix(url).filter(|rest| rest.starts_with('/') && !is_shared(rest))?;
                // The workload's other program is a simulated process too. The cache only copies its files.
                let theirs =
                    change.object.is_some_and(|object| seen.insert(object)) && rest.rsplit('/').next() == Some(THEIRS);
                let by = if theirs { Author::Outside } else { change.by };
                let origin = change.origin.filter(|_| !theirs).map(|origin| self.as_host(origin));
                Some(StoreChange { path: format!("{}{rest}", point.trim_end_matches('/')), by, origin, ..*change })
            };
            let entries = |how| {
                let failures = &self.system.auditor.damage.failures;
                let all = self.faults.ledger.entries.iter().enumerate();
                all.filter(move |(_, entry)| failures.iter().any(|(cause, own)| *own == how && *cause == entry.cause))
            };
            logs.push(StoreLog {
                changes: changes.all.iter().filter_map(&mut own).collect(),
                // These come second, because `own` takes the first sight of an object for its creation.
                empty_puts: changes.empty_puts.iter().filter_map(&mut own).collect(),
                timed: scenario.options_of(mount).write_type() != WriteType::MustCache
                    && scenario.spec.links.is_empty(),
                one_upload: scenario.spec.parameters.low_thresholds.iter().any(|low| low.0 == Threshold::PersistBatch),
                unguarded_until: match scenario.spec.upgrade {
                    Some(_) => self.system.auditor.guarded_since.unwrap_or(SimTime::NEVER),
                    None => SimTime::ZERO,
                },
                hosts: scenario.spec.under_stores.iter().map(|store| store.host().into()).collect(),
                stale: entries(StoreFailure::Stale)
                    .map(|(_, entry)| Window { from: entry.from, until: entry.until })
                    .collect(),
                slow: entries(StoreFailure::Slow).map(|(position, _)| position).collect(),
                point,
            });
        }
        logs
    }
}
