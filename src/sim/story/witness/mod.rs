//! What the harness sees of a Kubernetes while the story goes on, past the API server where it can: the facts that the
//! oracles judge.
//!
//! | facts | oracle | module |
//! |---|---|---|
//! | processes of containers | S11 | `processes` |
//! | disks mounted and written | S11 | `disks` |
//! | bindings | S11 | `bindings` |
//! | rows beside the truth | S12 | `rows`, `sets`, `chain` |
//! | secrets in places that should not hold them | S13 | `secrets` |
//! | homes of metadata | S6 | `journals` |
//! | clusters of masters | S1 to S7 | `clusters` |
//! | what all comes to after the heal | L3 | `aims`, `objects` |
//! | what was given back | L6 | `resources` |
//!
//! Looking changes nothing.

mod aims;
mod bindings;
mod chain;
mod clusters;
mod disks;
mod journals;
mod objects;
mod processes;
mod resources;
mod rows;
mod secrets;
mod sets;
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
use crate::oracle::fault_ledger::before;
use crate::oracle::{ClusterRecord, Reason, Setup};
use crate::sim::scenario::Scenario;
use crate::world::lab::Lab;

use self::aims::Aims;
use self::bindings::Bindings;
use self::clusters::Clusters;
use self::disks::DiskUses;
use self::journals::Journals;
use self::processes::Gone;
use self::resources::Resources;
use self::rows::Rows;

/// Between two looks at what is read from objects.
const EVERY: Duration = Duration::from_secs(1);

/// All that was seen.
#[derive(Default)]
pub(super) struct Witness {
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

impl Witness {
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

    /// Whether all that a healthy cluster comes to is there, or late.
    pub fn arrived(&self, healed: SimTime, now: SimTime) -> bool {
        self.aims.decided(healed, now)
    }
}

impl Story<'_> {
    /// Looks at everything, as often as each needs it.
    pub(super) fn bear_witness(&mut self) {
        let now = self.lab.now();
        let witness = &mut self.witness;
        witness.clusters.look(&self.cluster, self.auditor.cluster_committing_at(now), now);
        let Some(kubernetes) = &self.cluster.kubernetes else { return };
        witness.disks.look(&self.lab, kubernetes, now);
        let seen = (kubernetes.server.look(Store::decisive_revision), self.cluster.changes());
        let changed = std::mem::replace(&mut witness.seen, seen) != seen;
        let due = witness.looked.is_none_or(|at| now.since(at) >= EVERY);
        if changed {
            witness.gone.look(kubernetes, now);
            witness.bindings.look(&self.cluster, kubernetes, now);
            witness.clusters.look_at_wishes(kubernetes, self.scenario);
        }
        if changed || due {
            // A symptom on the way to a status field counts only while a fault's effects may last.
            let (ledger, from) = (&self.faults.ledger, before(now, PODS_CONVERGE));
            let disturbed =
                self.core.is_out() || ledger.blocked(from, now).or(ledger.journal_damage(from, now)).is_some();
            witness.rows.look(&self.lab, &self.cluster, self.scenario, disturbed, now);
        }
        if !due {
            return;
        }
        witness.looked = Some(now);
        witness.resources.look(kubernetes);
        witness.journals.look(&self.cluster, self.scenario, &witness.clusters, now);
        if self.healed.is_some() {
            witness.aims.look(&self.cluster, kubernetes, self.scenario, &self.faults.ledger, now);
        }
    }

    /// When the masters began anew.
    pub(super) fn lives(&self) -> Vec<SimTime> {
        let mut lives = self.witness.clusters.lives();
        lives.extend(self.rollbacks());
        lives.sort_unstable();
        lives
    }

    /// Whether there was a cache, and the story has taken it down.
    pub(super) fn had_a_cache(&self) -> bool {
        self.witness.clusters.were_wanted() && self.torn_down()
    }

    /// The namespace before the history begins.
    pub(super) fn setup(&self) -> Setup {
        Setup { directories: self.workload.directories(), external: self.workload.directories() }
    }

    /// The record of the run; none without Kubernetes.
    pub(super) fn testimony(&mut self) -> Option<ClusterRecord> {
        self.cluster.kubernetes.as_ref()?;
        let searches = self.search_for_secrets();
        let kubernetes = self.cluster.kubernetes.as_ref()?;
        let resources = self.witness.resources.told(kubernetes, self.torn_down());
        let witness = std::mem::take(&mut self.witness);
        witness.aims.excused.iter().for_each(|reason| self.auditor.skip("L3", *reason));
        Some(ClusterRecord {
            processes: witness.gone.processes(kubernetes),
            disks: witness.disks.told(),
            placements: witness.bindings.told(),
            rows: witness.rows.told(),
            searches,
            resources,
            journals: witness.journals.told(),
            aims: witness.aims.told(),
        })
    }
}
