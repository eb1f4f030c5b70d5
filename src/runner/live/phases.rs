//! The course of a live run: boot, the steps under load, heal, recovery, the final scan, and the judgement.

use std::sync::Arc;

use super::Run;
use super::cluster::Cluster;
use crate::base::{Seed, SimTime};
use crate::oracle::evidence::{self, Evidence};
use crate::oracle::history::SCANNER;
use crate::oracle::judge::{assess, times};
use crate::oracle::{Due, Goal, RunRecord, Setup};
use crate::outcome::progress::Progress;
use crate::outcome::{Outcome, Phase, PhaseTime};
use crate::rt::time::{Duration, Instant};
use crate::runner::{bounds, hash, under_store};
use crate::scenario::{ExpectedVerdict, Role, Scenario};
use crate::stack::client::FileSystemClient;
use crate::stack::fuse::{Fuse, FuseOptions};
use crate::stack::ufs::Stores;
use crate::workload::scan::scan;
use crate::workload::{self, Load, LoadSpec, Recorder};
use crate::world::engine::EngineKind;

/// How long the cluster may take to form, and to come back together.
const WITHIN: Duration = Duration::from_secs(180);
/// How long the final scan may take.
const SCAN: Duration = Duration::from_secs(600);

impl<'a> Run<'a> {
    pub(super) async fn new(
        scenario: &'a Scenario,
        seed: Seed,
        progress: &'a mut dyn Progress,
    ) -> stormglass_serve::Result<Self> {
        let (cluster, began, mounts) = (Cluster::new(scenario).await?, Instant::now(), &scenario.dataset.spec.mounts);
        let clock = Arc::new(move || SimTime::ZERO + began.elapsed());
        let recorder = Recorder::new(
            clock,
            under_store(
                |url| cluster.programs.server_of(url).cloned().map(crate::deployment::cluster::Store::Server),
                mounts,
                SimTime::ZERO,
            ),
        );
        let points: Vec<String> = mounts.iter().map(|mount| mount.path()).collect();
        let record = RunRecord {
            seed: seed.0,
            setup: Setup { directories: points.clone(), external: points },
            by_budget: scenario.spec.verdict == ExpectedVerdict::ByBudget,
            bounds: bounds(scenario, cluster.of(Role::Master).len()),
            ..RunRecord::default()
        };
        let mut outcome = Outcome { engine: EngineKind::Live, ..Outcome::new(scenario, seed) };
        outcome
            .notes
            .push("a live run cannot be replayed: the seed fixes only a storm's plan and the choice of targets".into());
        outcome.notes.push(
            "disks and under-stores are not audited, and operations are timed only after the heal; \
             `links` and clock and disk parameters are left out"
                .into(),
        );
        let (load, chance) = (Load::new(LoadSpec::new(&scenario.spec.workload), recorder), seed.stream("story", 0));
        let (active, victim, term, short) = Default::default();
        Ok(Self { scenario, progress, began, cluster, load, chance, active, victim, term, short, record, outcome })
    }

    pub(super) async fn run(mut self) -> Outcome {
        match self.boot().await {
            Ok(()) => {
                self.under_load().await;
                self.recover().await;
                if !self.scenario.spec.workload.final_checks.is_empty() {
                    self.skip("final_checks".into(), "live runs leave them out");
                }
            }
            Err(name) => self.record.goals.push(Goal { name, reached: 0 }),
        }
        self.judged()
    }

    fn enter(&mut self, phase: Phase) {
        let now = self.now();
        self.outcome.phases.last_mut().into_iter().for_each(|last| last.until = now);
        self.outcome.phases.push(PhaseTime { phase, from: now, until: now });
        self.progress.on_phase(now, phase);
    }

    /// A leader serves, and counts every worker.
    fn together(&self) -> bool {
        let workers = self.cluster.of(Role::Worker).len();
        self.cluster.leader().is_some_and(|(_, facts)| !facts.safe_mode && facts.live_workers == workers)
    }

    async fn boot(&mut self) -> Result<(), String> {
        self.enter(Phase::Boot);
        self.heal_all();
        if !self.wait_for(WITHIN, |run| run.together() || !run.record.crashes.is_empty()).await
            || !self.record.crashes.is_empty()
        {
            return Err("the cluster did not form".into());
        }
        let client = FileSystemClient::new(self.cluster.client.clone());
        for mount in self.cluster.mounts(self.scenario) {
            client
                .change(mount, client.deadline())
                .await
                .answer()
                .map_err(|error| format!("the dataset was not mounted: {error}"))?;
        }
        Ok(())
    }

    fn fuse_options(&self) -> FuseOptions {
        let parameters = &self.scenario.spec.parameters;
        FuseOptions {
            block_size: parameters.master.block_size.get(),
            attr_bound: parameters.client.attribute_cache.0,
            ..FuseOptions::default()
        }
    }

    async fn under_load(&mut self) {
        self.enter(Phase::Safety);
        for number in 0..self.load.spec().programs.len() as u32 {
            let (client, store) = (self.cluster.client.clone(), Arc::new(Stores::new(self.cluster.client.web)));
            self.cluster
                .tasks
                .spawn("client", workload::run(self.load.clone(), number, client, self.fuse_options(), store));
        }
        self.steps().await;
        self.wait_for(self.scenario.spec.workload.tail.0, |_| false).await;
    }

    /// Waits for something that is due after the heal.
    async fn require(&mut self, wanted: &str, bound: Duration, condition: impl Fn(&Self) -> bool) {
        let since = self.now();
        let instead = (!self.wait_for(bound, condition).await).then(|| format!("not within {bound:?}"));
        self.record.due.push(Due {
            step: None,
            wanted: wanted.into(),
            instead,
            since,
            at: self.now(),
            needs_core: true,
        });
    }

    async fn recover(&mut self) {
        self.enter(Phase::Heal);
        self.heal_all();
        self.record.healed = Some(self.now());
        self.enter(Phase::Converge);
        self.require("the cluster is back together", WITHIN, Self::together).await;
        self.enter(Phase::Serve);
        let (since, probe) = (self.now(), self.probe());
        self.require("changes are acknowledged again", WITHIN, |run| run.load.recorder().last_ack() > Some(since))
            .await;
        drop(probe);
        self.enter(Phase::Settle);
        self.load.stop();
        self.wait_for(self.record.bounds.operation + WITHIN, |run| {
            run.load.running() == 0 && run.load.recorder().pending() == 0
        })
        .await;
        let equal = |run: &Self| {
            let applied: Vec<_> = run
                .cluster
                .of(Role::Master)
                .into_iter()
                .map(|index| run.cluster.facts(index).and_then(|facts| facts.applied))
                .collect();
            applied.iter().all(|own| own.is_some() && *own == applied[0])
        };
        self.require("all masters have applied the same entries", WITHIN, equal).await;

        let (recorder, since) = (self.load.recorder().clone(), self.now());
        let client = Arc::new(FileSystemClient::audited(self.cluster.client.clone(), recorder.audit(SCANNER)));
        let fuse = Fuse::new(client, Arc::new(Stores::new(self.cluster.client.web)), self.fuse_options());
        let scanned = self.during(SCAN, scan(&fuse, &fuse, &recorder, SCANNER)).await;
        let scanned =
            scanned.map_or_else(|| Err("it did not end".into()), |scanned| scanned.map_err(|error| error.to_string()));
        let (wanted, instead) = ("the final scan sees the whole tree".into(), scanned.as_ref().err().cloned());
        self.record.due.push(Due { step: None, wanted, instead, since, at: self.now(), needs_core: true });
        self.record.final_tree = scanned.ok();
    }

    fn judged(self) -> Outcome {
        let (ended, Self { mut record, mut outcome, load, term, .. }) = (self.now(), self);
        outcome.phases.last_mut().into_iter().for_each(|last| last.until = ended);
        (record.ended, record.history, record.under_store) =
            (ended, load.recorder().operations(), load.recorder().under_store());
        record.left = record.final_tree.as_ref().map(|tree| load.left(tree)).unwrap_or_default();
        let (judgement, coverage) = assess(evidence::Run::new(&record, &Evidence::of(&record)));
        outcome.counters = load.recorder().counters();
        outcome.counters.insert("raft.terms".into(), term.0);
        outcome.notes.extend(judgement.notes);
        Outcome {
            verdict: judgement.verdict,
            violation_times: times(&judgement.violations, &record),
            violations: judgement.violations,
            violation_counts: judgement.counts,
            oracles: judgement.oracles,
            coverage,
            final_state: record.final_tree.as_ref().map(hash),
            faults: record.faults,
            ended,
            ..outcome
        }
    }
}
