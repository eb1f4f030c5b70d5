//! Calls the observers of a run. Each sits beside its oracle, and changes nothing.

#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use super::Story;
use super::audit::Logs;
use crate::base::SimTime;
use crate::kube::store::Store;
use crate::oracle::cluster::PODS_CONVERGE;
use crate::oracle::cluster::SecretSearch;
use crate::oracle::converge::observer::{aims::Aims, resources::Resources};
use crate::oracle::fault_ledger::before;
use crate::oracle::identity::observer::{disks::DiskUses, processes::Gone};
use crate::oracle::placed::observer::Bindings;
use crate::oracle::restore::observer::{clusters::Clusters, journals::Journals};
use crate::oracle::rows::observer::Rows;
use crate::oracle::secrets::observer as secrets;
use crate::oracle::{ClusterRecord, Reason, Setup};
use crate::sim::scenario::Scenario;
use crate::world::lab::Lab;

/// Between two looks at what is read from objects.
const EVERY: Duration = Duration::from_secs(1);

/// All that was seen.
#[derive(Default)]
pub(super) struct Observers {
    gone: Gone,
    disks: DiskUses,
    bindings: Bindings,
    rows: Rows,
    journals: Journals,
    aims: Aims,
    pub resources: Resources,
    /// What was found in the trace so far, if there is anything to look for.
    trace: Option<Rc<RefCell<SecretSearch>>>,
    looked: Option<SimTime>,
    /// The store's decisive revision and the members' changes at the last look.
    seen: (u64, u64),
    clusters: Clusters,
}

impl Observers {
    /// Has seen nothing yet, and listens to the trace.
    pub fn new(lab: &Lab, scenario: &Scenario, logs: Logs) -> Self {
        let search = secrets::trace_search(scenario);
        let trace = search.as_ref().map(|(_, found)| found.clone());
        lab.world.listen(Box::new(move |event| {
            logs.hear(event);
            if let Some((needles, found)) = &search {
                needles.search_more(&mut found.borrow_mut(), &event.to_string());
            }
        }));
        Self { trace, ..Self::default() }
    }

    /// Why the dataset's mounts are missing, if they are. L3 reports it unless an upstream hazard explains it.
    pub fn unmounted(&self) -> Option<Reason> {
        self.aims.unmounted().then_some(Reason::Blocked)
    }

    /// A former cluster is back, by a rollback that the ledger has.
    pub fn returns(&mut self, name: u64) {
        self.clusters.returns(name);
    }

    /// Whether all that a healthy cluster comes to is there, or late.
    pub fn arrived(&self, healed: SimTime, now: SimTime) -> bool {
        self.aims.decided(healed, now)
    }
}

impl Story<'_> {
    /// Looks at everything, as often as each needs it.
    pub(super) fn observe(&mut self) {
        let now = self.lab.now();
        let observers = &mut self.observers;
        observers.clusters.look(&self.cluster, self.auditor.cluster_committing_at(now), now);
        self.registered.observe(&self.cluster, now);
        let Some(kubernetes) = &self.cluster.kubernetes else { return };
        observers.disks.look(&self.lab, kubernetes, now);
        let seen = (kubernetes.server.look(Store::decisive_revision), self.cluster.changes());
        let changed = std::mem::replace(&mut observers.seen, seen) != seen;
        let due = observers.looked.is_none_or(|at| now.since(at) >= EVERY);
        if changed {
            observers.gone.look(kubernetes, now);
            observers.bindings.look(&self.cluster, kubernetes, now);
            observers.clusters.look_at_wishes(kubernetes, self.scenario);
        }
        if changed || due {
            // A symptom on the way to a status field counts only while a fault's effects may last.
            let (ledger, from) = (&self.faults.ledger, before(now, PODS_CONVERGE));
            let disturbed =
                self.core.is_out() || ledger.blocked(from, now).or(ledger.journal_damage(from, now)).is_some();
            observers.rows.look(&self.lab, &self.cluster, self.scenario, disturbed, now);
        }
        if !due {
            return;
        }
        observers.looked = Some(now);
        observers.resources.look(kubernetes);
        observers.journals.look(&self.cluster, self.scenario, &observers.clusters, now);
        if self.healed.is_some() {
            observers.aims.look(&self.cluster, kubernetes, self.scenario, &self.faults.ledger, now);
        }
    }

    /// When the masters began anew.
    pub(super) fn lives(&self) -> Vec<SimTime> {
        let mut lives = self.observers.clusters.lives();
        lives.extend(self.rollbacks());
        lives.sort_unstable();
        lives
    }

    /// Whether there was a cache, and the story has taken it down.
    pub(super) fn had_a_cache(&self) -> bool {
        self.observers.clusters.were_wanted() && self.torn_down()
    }

    /// The namespace before the history begins.
    pub(super) fn setup(&self) -> Setup {
        Setup { directories: self.workload.directories(), external: self.workload.directories() }
    }

    /// The record of the run; none without Kubernetes.
    pub(super) fn cluster_record(&mut self) -> Option<ClusterRecord> {
        let kubernetes = self.cluster.kubernetes.as_ref()?;
        let trace = self.observers.trace.as_ref().map(|search| search.borrow().clone());
        let searches = secrets::search(kubernetes, self.scenario, &self.outcome.screens, trace);
        let resources = self.observers.resources.told(kubernetes, self.torn_down());
        let observers = std::mem::take(&mut self.observers);
        observers.aims.excused.iter().for_each(|reason| self.auditor.skip("L3", *reason));
        Some(ClusterRecord {
            processes: observers.gone.processes(kubernetes),
            disks: observers.disks.told(),
            placements: observers.bindings.told(),
            rows: observers.rows.told(),
            searches,
            resources,
            journals: observers.journals.told(),
            aims: observers.aims.told(),
        })
    }
}
