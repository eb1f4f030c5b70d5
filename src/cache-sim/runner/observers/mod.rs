//! Observers read the running cluster for the oracles, and change nothing.

mod aims;
mod bindings;
mod clusters;
mod disks;
mod journals;
pub(super) mod objects;
mod processes;
mod resources;
mod rows;
mod secrets;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use self::aims::Aims;
pub(super) use self::aims::claims;
use self::bindings::Bindings;
use self::clusters::Clusters;
use self::disks::DiskUses;
use self::journals::Journals;
use self::processes::Gone;
use self::resources::Resources;
use self::rows::Rows;
use super::Runner;
use super::audit::Logs;
use super::stuck::Wait;
use crate::base::SimTime;
use crate::oracle::Call;
use crate::oracle::cluster::SecretSearch;
use crate::oracle::converge::Occupation;
use crate::oracle::deadlines::{AFTERMATH, RESPONSE};
use crate::oracle::fault_ledger::before;
use crate::oracle::reports::Reports;
use crate::oracle::{ClusterRecord, Reason, Setup};
use crate::runner::Simulated;
use crate::scenario::Scenario;
use crate::world::lab::Lab;

/// Between two looks at what is read from objects.
const EVERY: Duration = Duration::from_secs(1);
/// The status fields of a dataset and its runtime that have an exact value.
const STATUS_FIELDS: usize = 11;

/// All that was seen.
#[derive(Default)]
pub(super) struct Observers {
    gone: Gone,
    reports: Reports,
    /// The starts and ends of containers that `reports` has heard of.
    turns: u64,
    disks: DiskUses,
    bindings: Bindings,
    rows: Rows,
    /// The status fields that were exact at the end.
    pub exact_fields: u64,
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
                needles.search_more(&mut found.borrow_mut(), &event.kind);
            }
        }));
        Self { trace, ..Self::default() }
    }

    /// Why the dataset's mounts are missing, if they are. L3 reports it unless an upstream hazard explains it.
    pub fn unmounted(&self) -> Option<Reason> {
        self.aims.unmounted().then_some(Reason::Blocked)
    }

    /// When an object last came closer to its aim, or left it.
    pub const fn objects_moved(&self) -> SimTime {
        self.aims.moved
    }

    /// The run ends at this limit, and the report is to name it.
    pub fn objects_stalled(&mut self, limit: Duration) {
        self.aims.limit_to(limit);
    }

    /// A former cluster is back, by a rollback that the ledger has.
    pub fn returns(&mut self, name: u64) {
        self.clusters.returns(name);
    }
}

impl Runner<'_, Simulated<'_>> {
    /// Looks at everything, as often as each needs it.
    pub(super) fn observe(&mut self) {
        let now = self.system.lab.now();
        let observers = &mut self.system.observers;
        observers.clusters.look(&self.cluster, self.system.auditor.cluster_committing_at(now), now);
        let Some(kubernetes) = &self.cluster.kubernetes else { return };
        kubernetes.server.look(|store| self.system.registered.observe(store, now));
        observers.disks.look(&self.system.lab, kubernetes, now);
        let seen = (kubernetes.decisive_revision(), self.cluster.changes());
        let changed = std::mem::replace(&mut observers.seen, seen) != seen;
        let due = observers.looked.is_none_or(|at| now.since(at) >= EVERY);
        let turns = kubernetes.nodes.iter().map(|node| node.machine.turns()).sum();
        if std::mem::replace(&mut observers.turns, turns) != turns {
            processes::note_containers(kubernetes, &mut observers.reports);
        }
        if changed {
            if let Some(finding) = self.system.registered.finding_of("S16") {
                kubernetes.server.look(|store| observers.reports.observe(store, now, finding));
            }
            observers.gone.look(kubernetes, now);
            observers.bindings.look(&self.cluster, kubernetes, now);
            observers.clusters.look_at_wishes(kubernetes, self.scenario);
        }
        if changed || due {
            // A symptom on the way to a status field counts only while a fault's effects may last.
            let (ledger, from) = (&self.faults.ledger, before(now, AFTERMATH));
            let disturbed =
                self.core.is_out() || ledger.blocked(from, now).or(ledger.journal_damage(from, now)).is_some();
            observers.rows.look(&self.system.lab, &self.cluster, self.scenario, ledger, disturbed, now);

            for _ in 0..observers.rows.take_exemptions() {
                self.system.auditor.skip("S12", Reason::Blocked);
            }
        }
        if !due {
            return;
        }
        observers.looked = Some(now);
        observers.resources.look(kubernetes);
        observers.journals.look(&self.cluster, self.scenario, &observers.clusters, now);
        if self.healed.is_some() {
            self.system.observers.aims.unreachable = self.short_objects();
            self.system.observers.aims.look(&self.cluster, kubernetes, self.scenario, &self.faults.ledger, now);
        }
    }

    /// The first object that has not settled. In a written scenario, none once each has had its time.
    pub(super) fn unsettled_object(&self) -> Option<Wait> {
        let healed = self.healed.filter(|_| self.cluster.kubernetes.is_some())?;
        let (spec, ledger, aims) = (&self.scenario.spec, &self.faults.ledger, &self.system.observers.aims);
        let Some(all) = aims.all() else { return Some(Wait::new("the harness", "its first sample", "")) };
        let since = healed.max(ledger.backoff_end()).max(self.core.last_end());
        // A run that was about to end is not over its limit for this.
        let no_time = self.now().elapsed() + RESPONSE >= spec.limits.time.0;
        if !self.scenario.is_storm() && (aims.decided(since, self.now()) || no_time) {
            return None;
        }
        let refused = self.system.workload.recorder().occupied();
        let occupation =
            Occupation { ledger, begun: self.lives().pop(), refused: &refused, tree: self.final_tree.as_ref() };
        let unsettled = all.clone().filter(|aim| aim.since.is_none() && !occupation.explains(all.clone(), aim));

        // A count may take longer than the others, and must not hide their stall.
        let aim = unsettled.min_by_key(|aim| aim.seen == objects::UNCOUNTED)?;
        Some(Wait::new(&aim.what, &aim.wanted, &aim.seen))
    }

    /// The first status field that differs from the truth of a cluster at rest.
    pub(super) fn wrong_status(&mut self) -> Option<Wait> {
        // Fluid's round ends at a mount that fails.
        if let Some(reason) = self.system.observers.unmounted() {
            self.system.auditor.skip("S12", reason);
            return None;
        }
        let written = |until: SimTime| {
            self.system.workload.recorder().look(|all| {
                all.iter().filter(|op| op.invoked <= until).fold((0, 0), |(bytes, files), op| match op.call {
                    Call::Complete { length, .. } => (bytes + length, files),
                    Call::Create { .. } => (bytes, files + 1),
                    _ => (bytes, files),
                })
            })
        };
        let fields = self.system.observers.rows.at_rest(
            &self.system.lab,
            &self.cluster,
            self.scenario,
            &self.faults.ledger,
            written,
        );
        if fields.len() < STATUS_FIELDS {
            self.system.observers.exact_fields = 0;
            let seen = format!("it and its runtime show {} of {STATUS_FIELDS} status fields", fields.len());
            return Some(Wait::new("the dataset", "its status", seen));
        }
        let wrong = fields.iter().find(|(_, cell)| !cell.truth.contains(&cell.shown));
        self.system.observers.exact_fields = if wrong.is_none() { fields.len() as u64 } else { 0 };
        wrong.map(|(object, cell)| {
            let seen = format!("{} is `{}` and should be `{}`", cell.name, cell.shown, cell.truth.join("` or `"));
            Wait::new(object, format!("an update of {}", cell.name), seen)
        })
    }

    /// When the masters began anew.
    pub(super) fn lives(&self) -> Vec<SimTime> {
        let mut lives = self.system.observers.clusters.lives();
        lives.extend(self.rollbacks());
        lives.sort_unstable();
        lives
    }

    /// Whether there was a cache, and the scenario has taken it down.
    pub(super) fn had_a_cache(&self) -> bool {
        self.system.observers.clusters.were_wanted() && self.torn_down()
    }

    /// The namespace before the history begins.
    pub(super) fn setup(&self) -> Setup {
        Setup { directories: self.system.workload.directories(), external: self.system.workload.directories() }
    }

    /// The record of the run; none without Kubernetes.
    pub(super) fn cluster_record(&mut self) -> Option<ClusterRecord> {
        let kubernetes = self.cluster.kubernetes.as_ref()?;
        let trace = self.system.observers.trace.as_ref().map(|search| search.borrow().clone());
        let searches = secrets::search(kubernetes, self.scenario, &self.outcome.screens, trace);
        let resources = self.system.observers.resources.told(kubernetes, self.torn_down());
        let observers = std::mem::take(&mut self.system.observers);
        observers.aims.excused.iter().for_each(|reason| self.system.auditor.skip("L3", *reason));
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
