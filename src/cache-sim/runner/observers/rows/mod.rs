//! Rows of the dataset and its runtime, beside what is true at that moment.

pub(crate) mod chain;
mod deleted;
mod sets;
mod workers;

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_kube::compiled::Compiled;
use stormglass_kube::fluid::api::{AlluxioRuntime, Dataset, GooseFsRuntime, JindoRuntime, RuntimeStatus};
use stormglass_kube::fluid::flavor::Flavor;
use stormglass_kube::store::{Object, Store};

use self::chain::Chain;
use self::deleted::Deleted;
use self::sets::{Sets, Stored, is_of_set};
use self::workers::Workers;
use crate::base::ByteSize;
use crate::base::SimTime;
use crate::deployment::cluster::{Cluster, cached_bytes};
use crate::deployment::kubernetes::{Kubernetes, Node, Part};
use crate::oracle::cluster::{CacheTruth, Cell, LostWorkers, RowSeen};
use crate::oracle::fault_ledger::FaultLedger;
use crate::scenario::target::Role;
use crate::scenario::{Scenario, world::UnderStore};
use crate::world::lab::Lab;

/// Between two looks: Fluid's own shortest interval.
const EVERY: Duration = Duration::from_secs(5);

/// All rows.
#[derive(Default)]
pub(crate) struct Rows {
    all: Vec<RowSeen>,
    looked: Option<SimTime>,
    stored: Stored,
    /// As they were at the last look.
    sets: Option<Sets>,
    workers: Workers,
    deleted: Deleted,
    /// What a leader counted since the last look: the fewest workers, the fewest and the most bytes.
    counted: Option<(usize, (u64, u64))>,
    chain: Chain,
    /// What the last look was about, if the rows were right. Seen again it tells nothing: rows that are right need no later
    /// look to be judged.
    right: Option<Signs>,
    /// The dataset was bound once: before that its phase is an aim.
    bound: bool,
    /// How often it was unbound since.
    unbound: u32,
    /// The least and the most bytes and files that the under-stores had until Fluid had counted them, and when that was last sampled.
    counting: Option<([(u64, u64); 2], SimTime)>,
    /// Whether the dataset shows its count.
    counted_files: bool,
}

/// All that a look tells follows from this.
#[derive(Debug, PartialEq, Eq)]
struct Signs {
    /// The store's decisive revision, of which the rows are.
    revision: u64,
    truth: CacheTruth,
    /// Why whoever writes the rows cannot see.
    blind: Option<String>,
}

/// What a runtime says of itself, once it does. Whoever watches it has decoded the same.
fn runtime_status(runtime: &Object, flavor: Flavor) -> Option<RuntimeStatus> {
    let json = runtime.json();
    match flavor {
        Flavor::Alluxio => AlluxioRuntime::from_json(json)?.status.clone(),
        Flavor::GooseFs => GooseFsRuntime::from_json(json)?.status.clone(),
        Flavor::Jindo => JindoRuntime::from_json(json)?.status.clone(),
    }
}

/// Where and when a look is taken.
#[derive(Clone, Copy)]
struct Scene<'a> {
    lab: &'a Lab,
    cluster: &'a Cluster,
    kubernetes: &'a Kubernetes,
    scenario: &'a Scenario,
    ledger: &'a FaultLedger,
    sets: Sets,
    /// Whether the ledger can explain a blocked controller.
    disturbed: bool,
    now: SimTime,
}

impl Rows {
    /// Reads the rows and reckons the truth.
    pub fn look(
        &mut self,
        lab: &Lab,
        cluster: &Cluster,
        scenario: &Scenario,
        ledger: &FaultLedger,
        disturbed: bool,
        now: SimTime,
    ) {
        let Some(kubernetes) = &cluster.kubernetes else { return };
        for master in cluster.of(Role::Master).map(|i| &cluster.members[i]).filter(|member| member.running()) {
            let facts = master.observer.look(|facts| facts.serving.map(|_| (facts.live_workers, facts.cached)));
            let Some((workers, cached)) = facts else { continue };
            let (fewest, (low, high)) = self.counted.unwrap_or((workers, (cached, cached)));
            self.counted = Some((fewest.min(workers), (low.min(cached), high.max(cached))));
        }
        let sets = self.stored.sets(kubernetes, scenario, now);
        if !self.is_due(sets, now) {
            return;
        }
        let scene = Scene { lab, cluster, kubernetes, scenario, ledger, sets, disturbed, now };
        if !self.bound || !self.counted_files {
            let (bytes, files) = below(lab, cluster, scenario);
            let [least, most] = self.counting.map_or([(bytes, files); 2], |(range, _)| range);
            self.counting =
                Some(([(least.0.min(bytes), least.1.min(files)), (most.0.max(bytes), most.1.max(files))], now));
        }
        if !self.bound {
            // Masters count a worker that goes now for as long as any other.
            self.workers.note_running(&running(scene), now);
        }
        let signs = self.bound.then(|| self.signs(scene));
        if self.right.is_none() || self.right != signs {
            self.right = None;
            self.tell(scene, signs);
        }
    }

    /// Every status field with its object, beside the truth of a cluster without load. `written` gives the bytes and files that
    /// clients had written by a time: Fluid counts the namespace once, and may have seen any of them.
    pub fn at_rest(
        &mut self,
        lab: &Lab,
        cluster: &Cluster,
        scenario: &Scenario,
        ledger: &FaultLedger,
        written: impl Fn(SimTime) -> (u64, u64),
    ) -> Vec<(String, Cell)> {
        let (Some(kubernetes), Some(([least, most], counted))) = (&cluster.kubernetes, self.counting) else {
            return Vec::new();
        };
        let (now, first, written) = (lab.now(), self.all.len(), written(counted));
        let scene = Scene {
            lab,
            cluster,
            kubernetes,
            scenario,
            ledger,
            sets: self.stored.sets(kubernetes, scenario, now),
            disturbed: true,
            now,
        };
        let signs = self.signs(scene);
        let truth = signs.truth;
        self.tell(scene, Some(signs));
        let size = |bytes| ByteSize(bytes).to_string();
        let exact = |cell: &Cell| {
            // The value of the range that is closest to the one shown.
            let within = |low: u64, high| cell.shown.parse::<ByteSize>().map_or(low, |shown| shown.0.clamp(low, high));
            let truth = match cell.name.as_str() {
                "cached" => vec![size(truth.cached), size(truth.cached + truth.lost.cached)],
                "cacheCapacity" => vec![size(truth.capacity), size(truth.capacity + truth.lost.capacity)],
                "ufsTotal" => vec![size(within(least.0, most.0 + written.0))],
                "fileNum" => vec![within(least.1, most.1 + written.1).to_string()],
                "phase" => vec!["Bound".into()],
                // Every sample checks it against `cached` and `ufsTotal`.
                "cachedPercentage" => return None,
                _ => cell.truth.clone(),
            };
            Some(Cell { truth, ..cell.clone() })
        };
        self.all[first..]
            .iter()
            .flat_map(|row| row.cells.iter().filter_map(exact).map(|cell| (row.object.clone(), cell)))
            .collect()
    }

    /// Adds the rows as they are.
    fn tell(&mut self, scene: Scene<'_>, signs: Option<Signs>) {
        let Scene { kubernetes, scenario, now, .. } = scene;
        let Some(spec) = &scenario.spec.kubernetes else { return };
        let meta = &scenario.dataset.metadata;
        let find = |word: &str| kubernetes.object(word, &meta.namespace, &meta.name);
        let flavor = scenario.runtime.flavor();
        let runtimes = format!("{}runtimes", flavor.word());
        // Fluid unbinds a dataset whose runtime goes; what its row says then is an aim again.
        let runtime = find(&runtimes).filter(|runtime| !runtime.is_deleting());
        let dataset = find("datasets").filter(|_| runtime.is_some());
        let dataset = dataset.and_then(|dataset| Dataset::from_json(dataset.json()));
        let Some(dataset) = dataset.as_ref().and_then(|dataset| dataset.status.as_ref()) else {
            // One that is bound again is another one to whoever judges.
            self.unbound += u32::from(std::mem::take(&mut self.bound));
            return;
        };
        self.bound |= dataset.phase.to_string() == "Bound";
        if !self.bound {
            return;
        }
        self.counted_files = dataset.ufs_total.parse::<ByteSize>().is_ok();
        let signs = signs.unwrap_or_else(|| self.signs(scene));
        let mut name = format!("{}/{}", meta.namespace, meta.name);
        if self.unbound > 0 {
            name += &format!(", bound again ({})", self.unbound);
        }
        let profile = spec.fluid.profile();
        let mut row = signs.truth.dataset(now, &name, dataset, profile.health, flavor);
        if scenario.spec.workload.has_clients() {
            // It changes with every write: the row may show what was true between two looks. What clients write into a store is
            // counted as it was at some time.
            let written = scenario.spec.under_stores.iter().any(UnderStore::takes_writes);
            // Fluid counts the whole namespace, so files outside the mounts can only add to it.
            let size = |text: Option<&String>| text.and_then(|text| text.parse::<ByteSize>().ok()).map(|size| size.0);
            let moves = |cell: &Cell| {
                cell.name == "cached" || cell.once && (written || size(Some(&cell.shown)) > size(cell.truth.first()))
            };
            row.cells.iter_mut().filter(|cell| moves(cell)).for_each(|cell| cell.truth.clear());
        }
        let runtime = runtime.and_then(|runtime| runtime_status(&runtime, flavor));
        let runtime = runtime.map(|runtime| signs.truth.runtime(now, &name, &runtime, &profile));
        let rows = [row].into_iter().chain(runtime).map(|row| RowSeen { blind: signs.blind.clone(), ..row });
        let begin = self.all.len();
        self.all.extend(rows);
        self.deleted.correct(&mut self.all[begin..], scene.sets, flavor, &profile);
        self.right = self.all[begin..].iter().all(RowSeen::is_right).then_some(signs);
    }

    fn signs(&mut self, scene: Scene<'_>) -> Signs {
        let Scene { kubernetes, scenario, now, .. } = scene;
        let truth = self.truth(scene);
        let blind = self
            .chain
            .broken(scene.lab, scene.cluster, kubernetes, scenario.runtime.flavor(), now)
            .filter(|_| scene.disturbed);
        Signs { revision: kubernetes.server.look(Store::decisive_revision), truth, blind }
    }

    /// Every so often, and whenever a set has changed: Fluid may have come by while a pod was away for a second.
    fn is_due(&mut self, sets: Sets, now: SimTime) -> bool {
        let due = self.sets != Some(sets) || self.looked.is_none_or(|at| now.since(at) >= EVERY);
        if due {
            (self.sets, self.looked) = (Some(sets), Some(now));
        }
        due
    }

    fn truth(&mut self, scene: Scene<'_>) -> CacheTruth {
        let Scene { scenario, sets: Sets { masters, workers, fuses, .. }, .. } = scene;
        let runtime = &scenario.runtime;
        let quota: u64 = runtime.tieredstore().levels.iter().flat_map(|l| l.dirs()).map(|(_, q)| q).sum();
        let running = running(scene);
        let (cached, capacity) = (running.values().sum(), quota * running.len() as u64);
        let set = runtime.flavor().worker(&runtime.metadata().name);
        for machine in scene.kubernetes.nodes.iter().map(|node| &node.machine) {
            machine.lives(|lives| {
                let own = lives
                    .iter()
                    .filter(|life| is_of_set(&life.pod.name, &set) && !life.container.ends_with("job-worker"));
                own.filter_map(|life| life.until).for_each(|until| self.workers.note_ended(&machine.id.node, until));
            });
        }
        self.workers.note_running(&running, scene.now);
        let last_heard = |node: &str, ended| last_heartbeat(scene, running.len(), node, ended).unwrap_or(ended);
        let (bytes, gone) = self.workers.gone(&running, scene.now, patience(scenario), last_heard);
        let lost = LostWorkers { cached: bytes, capacity: quota * gone };
        let (under_stores, files) = below(scene.lab, scene.cluster, scenario);
        let (counted, heard) = self.counted.take().unzip();
        let uncounted = capacity.saturating_sub(counted.map_or(capacity, |workers| quota * workers as u64));
        CacheTruth { masters, workers, fuses, cached, capacity, lost, uncounted, heard, under_stores, files }
    }

    /// How many workers a late heartbeat has kept beyond their timeout since the last call.
    pub fn take_exemptions(&mut self) -> usize {
        self.workers.take_exemptions()
    }

    /// All of them.
    pub fn told(self) -> Vec<RowSeen> {
        self.all
    }
}

/// For how long masters count a worker that is gone.
fn patience(scenario: &Scenario) -> Duration {
    let knobs = &scenario.spec.parameters.master;
    knobs.worker_timeout.0 + knobs.lost_worker_detection.0
}

/// The latest time at which the leader read a heartbeat of a worker that has ended. None unless it counts more workers than run.
fn last_heartbeat(scene: Scene<'_>, running: usize, node: &str, ended: SimTime) -> Option<SimTime> {
    let leader = &scene.cluster.members[scene.cluster.leader()?];
    if leader.observer.look(|facts| facts.live_workers) <= running {
        return None;
    }

    let node = scene.kubernetes.nodes.iter().find(|other| other.machine.id.node == node)?;
    Some(scene.ledger.held_until(node.machine.id.host, &leader.plan.name, leader.host, ended))
}

/// Bytes of blocks of the workers that run, by node. A worker that was scaled out is none of the scenario's members.
fn running(scene: Scene<'_>) -> BTreeMap<String, u64> {
    let Scene { lab, kubernetes, scenario, .. } = scene;
    let set = scenario.runtime.flavor().worker(&scenario.runtime.metadata().name);
    let of_set = |pod: &str| is_of_set(pod, &set);
    let bytes = |node: &Node| {
        let seen = node.running(of_set, |part| matches!(part, Part::Worker(_)))?;
        let Part::Worker(store) = seen.part else { return None };
        let bytes = cached_bytes(lab, node.machine.id.host, store.get().map_or(&[][..], Vec::as_slice));
        Some((node.machine.id.node.clone(), bytes))
    };
    kubernetes.nodes.iter().filter_map(bytes).collect()
}

/// Bytes and number of the under-stores' files below the dataset's mounts.
fn below(lab: &Lab, cluster: &Cluster, scenario: &Scenario) -> (u64, u64) {
    let of = |mount: &stormglass_kube::fluid::api::Mount| {
        cluster.store_of(lab, &mount.mount_point).map_or((0, 0), |store| store.bytes_below(&mount.mount_point))
    };
    scenario.dataset.spec.mounts.iter().map(of).fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::cluster::SetTruth;

    fn at(ms: u64) -> SimTime {
        SimTime::from_millis(ms)
    }

    #[test]
    fn a_pod_that_was_away_for_a_second_is_seen() {
        let of = |ready| Sets {
            masters: Some(SetTruth { desired: 3, there: 3, ready, taken_for_ready: ready }),
            workers: None,
            fuses: SetTruth::default(),
            lacks_fuses: false,
        };
        let mut rows = Rows::default();
        let seen =
            [(0, 3, true), (1_000, 3, false), (1_200, 2, true), (2_200, 3, true), (7_100, 3, false), (7_200, 3, true)];
        for (ms, ready, due) in seen {
            assert_eq!(rows.is_due(of(ready), at(ms)), due, "{ms} ms");
        }
    }
}
