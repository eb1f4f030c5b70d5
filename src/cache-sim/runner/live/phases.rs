//! The boot and the recovery of a live run, and its record.

use std::sync::Arc;

use stormglass_cache::client::FileSystemClient;
use stormglass_cache::fuse::{Fuse, FuseOptions};
use stormglass_cache::ufs::Stores;
use stormglass_cache_serve::process::Runtime;

use super::Live;
use super::processes::Processes;
use crate::base::{Seed, SimTime};
use crate::deployment::cluster::Store;
use crate::harness::inject::ledger::Cause;
use crate::oracle::evidence::Evidence;
use crate::oracle::history::SCANNER;
use crate::oracle::{Goal, RunRecord, Setup};
use crate::outcome::progress::Progress;
use crate::outcome::{Outcome, Phase};
use crate::rt::time::{Duration, Instant};
use crate::runner::load::under_store;
use crate::runner::record::{bounds, hash, judge};
use crate::runner::{End, Runner, System};
use crate::scenario::properties::durable_copies;
use crate::scenario::{ExpectedVerdict, Role, Scenario};
use crate::workload::scan::scan;
use crate::workload::{self, Load, LoadSpec, Recorder};
use crate::world::engine::EngineKind;

/// How long the cluster may take to form, and to come back together.
const WITHIN: Duration = Duration::from_secs(180);
/// How long the final scan may take.
const SCAN: Duration = Duration::from_secs(600);

impl<'a, 'r> Runner<'a, Live<'r>> {
    pub(super) fn live(
        runtime: &'r Runtime,
        scenario: &'a Scenario,
        seed: Seed,
        progress: &'a mut dyn Progress,
    ) -> stormglass_cache_serve::Result<Self> {
        let (processes, cluster) = runtime.block_on(Processes::new(scenario))?;
        let began = Instant::now();

        let store = |url: &str| cluster.programs().server_of(url).cloned().map(Store::Server);
        let stores = under_store(store, &scenario.dataset.spec.mounts, SimTime::ZERO);
        let recorder = Recorder::new(Arc::new(move || SimTime::ZERO + began.elapsed()), stores);
        let load = Load::new(LoadSpec::new(&scenario.spec.workload), recorder);

        let system = Live { runtime, began, processes, load, crashes: Vec::new() };
        let mut runner = Self::of(system, cluster, scenario, seed, progress);
        runner.outcome.engine = EngineKind::Live;
        runner.outcome.notes.extend([
            "a live run cannot be replayed: the seed fixes only a storm's plan and the choice of targets".into(),
            "disks and under-stores are not audited, and operations are timed only after the faults; \
             `links` and clock and disk parameters are left out"
                .into(),
        ]);
        Ok(runner)
    }

    pub(super) fn run(mut self) -> Outcome {
        if let Err(End::Stuck(name)) = self.run_phases() {
            self.goals.push(Goal { name, reached: 0 });
        }
        self.leave();
        self.judged()
    }

    /// A leader serves, and counts every worker.
    fn together(&self) -> bool {
        let leader = self.watch.leader().and_then(|leader| self.cluster.facts(leader));
        leader.is_some_and(|facts| !facts.safe_mode && facts.live_workers == self.cluster.of(Role::Worker).len())
    }

    pub(super) fn boot(&mut self) -> Result<(), End> {
        self.enter(Phase::Boot);
        self.heal_all();

        let formed =
            self.wait_for(WITHIN, |run| run.together() && run.core.has_formed() || !run.system.crashes.is_empty())?;
        if !formed || !self.system.crashes.is_empty() {
            return Err(End::Stuck("the cluster did not form".into()));
        }

        let client = FileSystemClient::new(self.system.processes.client.clone());
        for mount in self.system.processes.mounts(&self.cluster, self.scenario) {
            let mounted = self.system.runtime.block_on(client.change(mount, client.deadline())).answer();
            mounted.map_err(|error| End::Stuck(format!("the dataset was not mounted: {error}")))?;
        }
        Ok(())
    }

    fn fuse_options(&self) -> FuseOptions {
        let parameters = &self.scenario.spec.parameters;
        FuseOptions {
            block_size: parameters.master.block_size.get(),
            attr_bound: parameters.client.attribute_cache.0,
            durable_copies: durable_copies(&self.scenario.runtime),
            ..FuseOptions::default()
        }
    }

    pub(super) fn start_clients(&self) {
        let Live { processes, load, .. } = &self.system;
        for number in 0..load.spec().programs.len() as u32 {
            let client = processes.client.clone();
            let store = Arc::new(Stores::new(client.web));
            processes.tasks.spawn("client", workload::run(load.clone(), number, client, self.fuse_options(), store));
        }
    }

    pub(super) fn heal_and_recover(&mut self) -> Result<(), End> {
        self.enter(Phase::Heal);
        self.heal_all();
        self.note_heal();
        self.look();

        self.enter(Phase::Converge);
        self.require("the cluster is back together", WITHIN, Self::together)?;

        self.enter(Phase::Serve);
        let since = self.now();
        let probe = Live::probe(self);
        self.require_service(since, WITHIN)?;
        drop(probe);

        self.settle()
    }

    fn settle(&mut self) -> Result<(), End> {
        self.enter(Phase::Settle);
        let load = self.system.load.clone();
        load.stop();

        let operation = bounds(self.scenario, self.cluster.of(Role::Master).len()).operation;
        self.wait_for(operation + WITHIN, |_| load.running() == 0 && load.recorder().pending() == 0)?;
        self.require("all masters have applied the same entries", WITHIN, Self::have_masters_caught_up)?;

        self.scan();
        if !self.scenario.spec.workload.final_checks.is_empty() {
            self.skip(Cause::other("final_checks"), "live runs leave them out");
        }
        Ok(())
    }

    fn have_masters_caught_up(&self) -> bool {
        let masters = self.cluster.of(Role::Master);
        let applied: Vec<_> =
            masters.map(|master| self.cluster.facts(master).and_then(|facts| facts.applied)).collect();

        applied.iter().all(|own| own.is_some() && *own == applied[0])
    }

    fn scan(&mut self) {
        let since = self.now();
        let recorder = self.system.load.recorder().clone();
        let options = &self.system.processes.client;

        let client = Arc::new(FileSystemClient::audited(options.clone(), recorder.audit(SCANNER)));
        let fuse = Fuse::new(client, Arc::new(Stores::new(options.web)), self.fuse_options());

        let scanned = self.during(SCAN, scan(&fuse, &fuse, &recorder, SCANNER));
        self.note_scan(since, scanned.map(|tree| tree.map_err(|error| error.to_string())));
    }

    fn judged(self) -> Outcome {
        let (ended, load) = (self.now(), &self.system.load);
        let points: Vec<String> = self.scenario.dataset.spec.mounts.iter().map(|mount| mount.path()).collect();
        let mut outcome = Outcome {
            counters: load.recorder().counters(),
            final_state: self.final_tree.as_ref().map(hash),
            faults: self.faults.effects_in(None),
            ended,
            ..self.outcome
        };
        outcome.counters.insert("raft.terms".into(), self.watch.last_term().map_or(0, |(_, term)| term));
        outcome.failovers = self.watch.failovers;
        let record = RunRecord {
            seed: self.seed.0,
            setup: Setup { directories: points.clone(), external: points },
            by_budget: self.scenario.spec.verdict == ExpectedVerdict::ByBudget,
            bounds: bounds(self.scenario, self.cluster.of(Role::Master).len()),
            history: load.recorder().operations(),
            under_store: load.recorder().under_store(),
            left: self.final_tree.as_ref().map(|tree| load.left(tree)).unwrap_or_default(),
            final_tree: self.final_tree,
            masters: self.watch.masters,
            core: self.core.verdict(),
            faults: outcome.faults.clone(),
            crashes: self.system.crashes,
            goals: self.goals,
            due: self.due,
            healed: self.healed,
            ended,
            ..RunRecord::default()
        };
        judge(&record, &Evidence::of(&record), &mut outcome);
        outcome
    }
}
