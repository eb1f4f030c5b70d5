//! From what was seen to the record that the oracles judge, and from their judgement to the outcome.

use std::time::Duration;

use stormglass_cache::observe::Role as Raft;
use stormglass_planted::points;
use stormglass_planted::thresholds::Threshold;

use super::Simulated;
use super::pending::Check;
use super::twin::Ending;
use super::upstream::Bug;
use super::{End, Runner, missing};
use crate::base::SimTime;
use crate::oracle::coverage::{Loss, LossKind};
use crate::oracle::deadlines::{AFTERMATH, REST, TAKEOVER, election};
use crate::oracle::evidence::{Evidence, Run};
use crate::oracle::judge::{Review, assess_reviewed, times};
use crate::oracle::{Bounds, Core, FinalTree, Goal, Reason, RunRecord, Verdict};
use crate::outcome::{Escapes, LEADER_CHANGES, Outcome, STATUS_COMPARED, Table, crossing, signature};
use crate::rt::interpose;
use crate::scenario::profile::{LostClose, PROMOTION, Profile, STREAM_TIMEOUT};
use crate::scenario::target::Role;
use crate::scenario::{ExpectedVerdict, Parameters, Scenario, features};
use crate::trace::{Digest, Rolling};

impl Runner<'_, Simulated<'_>> {
    /// Runs the scenario, judges it, and gives the outcome.
    pub fn run(mut self) -> Outcome {
        let end = self.run_phases().err();
        if let Some((_, prompt)) = self.system.pause.take().zip(self.system.prompt.take()) {
            self.system.workload.recorder().pod_writes.open();
            self.moments = Default::default();
            let _has_no_verdict = self.prompted(prompt);
            return self.judged(Some(End::Stopped));
        }
        self.judged(end)
    }

    /// Holds what was seen against every promise.
    pub(super) fn judged(mut self, end: Option<End>) -> Outcome {
        self.leave();
        if self.system.disks.looked_at() != Some(self.now()) {
            self.look_at_disks();
        }
        let mut checks = end.is_none();
        if let Some(reason) = self.cannot_be_checked().filter(|_| checks) {
            self.skip_final_checks(reason);
            checks = false;
        }
        let (storm, status_fields) = (self.scenario.is_storm(), self.system.observers.exact_fields);
        let has_dataset = storm && self.cluster.kubernetes.is_some() && !self.torn_down();
        if let Some(tree) = &self.final_tree {
            self.progress.on_final_scan(tree.unreadable.len());
        }
        let mut record = self.record();
        if self.system.workload.idle() && self.healed.is_some() {
            if record.by_budget && (record.core != Core::Kept || record.taken_down) {
                self.system.auditor.skip("M2", Reason::StepMissed);
            } else {
                let name = "no client of the workload ever got an answer; create the dataset, or write `workload: {clients: 0}`";
                record.goals.push(Goal { name: name.into(), reached: 0 });
            }
        }
        let objects_awaited = storm && (end.is_none() || self.system.recovery.failed.contains(&Check::Objects));
        let mut evidence =
            Evidence { objects_awaited, status_fields, slow_votes: self.slow_votes(), ..self.evidence() };
        let masters = self.masters_table();
        let pending = self.pending_table();
        self.system.recorded = true;
        self.system.workload.recorder().pod_writes.open();
        let end = if checks { self.final_checks(&mut evidence.final_checks).err() } else { end };
        record.due.append(&mut self.due);
        record.crashes = self.crashes();
        match end {
            None | Some(End::Stopped) => {}
            Some(End::OverBudget(what)) => record.over_budget = Some(what),
            Some(End::Deadlock(tasks)) => record.deadlock = Some(tasks),
            Some(End::Stuck(why)) => record.goals.push(Goal { name: why, reached: 0 }),
        }
        let mut outcome = self.outcome_of(&record);
        judge(&record, &evidence, &mut outcome);
        self.add_losses_after_close(&mut outcome);
        self.judge_lack_of_workers(&mut outcome);
        self.note_wrong_keys(&mut outcome);
        self.note_error_exits(&mut outcome);
        outcome.tables.push(masters);
        outcome.tables.extend(pending);
        outcome.tables.extend(outcome.violations.first().and_then(|first| self.stuck_table(first)));
        outcome.tables.extend(self.lost_path_table(&outcome, &record));
        outcome.tables.extend(self.touched_table(&outcome, &record));
        outcome.counters.extend(has_dataset.then(|| (STATUS_COMPARED.into(), u64::from(status_fields > 0))));

        if let Some(slot) = self.system.ending.take() {
            *slot = Some(Ending::of(&self, &record, &evidence));
        }
        outcome
    }

    /// Only a profile has such losses. The masters have acknowledged nothing of these files, so no oracle misses them.
    fn add_losses_after_close(&self, outcome: &mut Outcome) {
        let bug = Bug::UnregisteredWorker.signature();
        let is_known = self.scenario.spec.known.contains(bug);

        let mut lost_to_bug = Vec::new();
        for (path, at, why) in self.system.workload.recorder().lost_after_close() {
            if is_known && why == LostClose::UnregisteredWorker {
                lost_to_bug.push(path);
                continue;
            }

            outcome.coverage.losses.push(Loss { kind: LossKind::File, what: path, fault: why.words().into(), at });
            if outcome.verdict.is_good() {
                outcome.verdict = Verdict::DataLoss;
            }
        }

        if !lost_to_bug.is_empty() {
            signature::note_known(outcome, bug, lost_to_bug.len() as u64, lost_to_bug);
        }
    }

    /// Why final checks cannot run. A scenario that never made a cache can still run those of kubectl.
    fn cannot_be_checked(&self) -> Option<Reason> {
        if self.torn_down() { self.had_a_cache().then_some(Reason::DeletedByUser) } else { self.unrecovered() }
    }

    /// Panics and broken assertions so far.
    fn crashes(&self) -> Vec<String> {
        let panics = self.system.lab.world.panics();
        let panics =
            panics.iter().map(|p| format!("{:.3} {} {}: {}", p.at, p.host, p.task, super::panics::located(&p.message)));
        panics.chain(points::passed().1).collect()
    }

    /// What `edits` has found wrong, if anything. None if it has nothing to say. A restore excuses only the names that
    /// it has met.
    fn judge_edits(&mut self, lives: &[SimTime]) -> Option<Option<String>> {
        for mismatch in self.system.workload.wrong_edits(self.final_tree.as_ref())? {
            if !lives.iter().any(|life| mismatch.may_follow_from(*life)) {
                return Some(Some(mismatch.seen));
            }
            self.system.auditor.skip("S14", Reason::OlderState);
        }
        self.final_tree.is_some().then_some(None)
    }

    fn record(&mut self) -> RunRecord {
        let (lives, setup, taken_down) = (self.lives(), self.setup(), self.had_a_cache());
        let cluster = self.cluster_record();
        self.outcome.reached = points::passed().0;
        let crossed = Threshold::ALL.iter().filter(|threshold| threshold.crossings() > 0);
        self.outcome.reached.extend(crossed.map(|threshold| (crossing(*threshold), threshold.crossings())));
        if self.scenario.is_storm() {
            self.outcome.reached.extend(features::used(self.scenario).map(|marker| (marker, 1)));
            if !self.faults.ledger.excuses_a_loss(self.cluster.of(Role::Master).len()) {
                self.outcome.reached.insert("no fault excuses a loss".into(), 1);
            }
        }
        let (mut left, destroyed) = match &self.final_tree {
            Some(tree) => self.system.workload.left(tree, &self.faults.rotten),
            None => (Vec::new(), 0),
        };
        (0..destroyed).for_each(|_| self.system.auditor.skip("S14", Reason::CopiesDestroyed));
        left.extend(self.judge_edits(&lives).map(|wrong| ("edits".into(), wrong)));
        self.judge_claims(&lives);
        RunRecord {
            seed: self.seed.0,
            history: self.history(),
            setup,
            masters: std::mem::take(&mut self.watch.masters),
            workers: self.system.disks.judged(&self.wrong_reads()),
            gone: self.system.disks.gone(),
            final_tree: self.final_tree.clone(),
            left,
            under_store: self.system.workload.recorder().under_store(),
            damage: self.faults.damage.clone(),
            faults: self.faults.effects(&self.system.lab),
            by_budget: self.scenario.spec.verdict == ExpectedVerdict::ByBudget,
            goals: self.take_goals(),
            due: std::mem::take(&mut self.due),
            lives,
            taken_down,
            // Of a cluster that was taken down nobody expects a leader.
            healed: self.healed.filter(|_| !self.torn_down()),
            ended: self.now(),
            core: self.core.verdict(),
            bounds: self.bounds(),
            deadlock: None,
            crashes: Vec::new(),
            over_budget: None,
            trace_hashes: vec![self.system.lab.world.digest().0],
            trace_difference: None,
            cluster,
        }
    }

    /// What the oracles hold the run against: as its parameters promise.
    pub(super) fn bounds(&self) -> Bounds {
        // A cluster forms when all its pods are there.
        let pods = if self.cluster.kubernetes.is_some() && self.core.is_late() { AFTERMATH } else { Duration::ZERO };
        let bounds = bounds(self.scenario, self.cluster.of(Role::Master).count());
        Bounds { leader: bounds.leader + pods, ..bounds }
    }

    /// What the calm takes off the bound on an election.
    fn slow_votes(&self) -> Duration {
        let with = |sync| choice(self.scenario, self.cluster.of(Role::Master).count(), sync);
        let drawn = self.scenario.spec.parameters.disk.sync.max.0;
        let calm = if self.scenario.is_storm() { Parameters::default().disk.sync.max.0 } else { drawn };
        with(drawn).saturating_sub(with(calm))
    }

    fn outcome_of(&mut self, record: &RunRecord) -> Outcome {
        let mut outcome = self.outcome.clone();
        outcome.failovers = self.watch.failovers.clone();
        outcome.faults = record.faults.clone();
        outcome.counters = self.system.workload.counters();
        outcome.counters.extend(self.system.workload.recorder().stalls.counters(&record.faults, self.now()));
        outcome.counters.insert("raft.terms".into(), self.watch.last_term().map_or(0, |(_, term)| term));
        outcome.counters.insert("raft.snapshots_installed".into(), self.watch.installed.values().sum());
        if self.cluster.of(Role::Master).len() > 1 {
            let changes = self.watch.takeovers.iter().filter(|at| self.healed.is_none_or(|healed| **at <= healed));
            outcome.counters.insert(LEADER_CHANGES.into(), changes.count() as u64);
        }
        outcome.tables.extend(missing::table(record));
        let stalls = &self.system.workload.recorder().stalls;
        outcome.tables.extend(self.scenario.profile().and_then(|_| stalls.by_fault(&record.faults, self.now())));
        let (getrandom, clock) = interpose::end();
        outcome.escapes = Escapes { getrandom, clock };
        outcome.events = self.system.lab.world.events();
        outcome.ended = self.now();
        outcome.final_state = self.final_tree.as_ref().map(hash);
        outcome.trace_hash = self.system.lab.world.digest();
        if let Err(error) = self.system.lab.world.finish_trace() {
            outcome.notes.push(format!("the trace file is incomplete: {error}"));
        }
        outcome
    }

    fn pending_table(&self) -> Option<Table> {
        let pods = self.cluster.kubernetes.as_ref()?.pending_pods();
        let rows: Vec<_> = pods.into_iter().map(|(pod, reason)| vec![pod, reason]).collect();
        let columns = vec!["POD".into(), "REASON".into()];
        (!rows.is_empty()).then(|| Table { title: "pending pods".into(), columns, rows })
    }

    fn masters_table(&self) -> Table {
        let columns = ["MASTER", "ROLE", "TERM", "APPLIED", "SNAPSHOT", "PURGED", "INSTALLED", "STARTS"]
            .map(str::to_owned)
            .to_vec();
        let row = |index: usize| {
            let member = &self.cluster.members[index];
            let facts = member.observer.facts();
            let role = match facts.role {
                Raft::Leader => "LEADER",
                Raft::Follower => "FOLLOWER",
                Raft::Candidate => "CANDIDATE",
                Raft::Learner => "LEARNER",
                Raft::Down => "DOWN",
            };
            let index_of =
                |id: Option<stormglass_cache::observe::EntryId>| id.map_or("-".into(), |id| id.index.to_string());
            vec![
                member.plan.name.clone(),
                role.into(),
                facts.term.to_string(),
                index_of(facts.applied),
                index_of(facts.snapshot),
                index_of(facts.purged),
                self.watch.installed.get(&index).copied().unwrap_or_default().to_string(),
                member.incarnation.to_string(),
            ]
        };
        Table { title: "masters".into(), columns, rows: self.cluster.of(Role::Master).map(row).collect() }
    }
}

/// Runs the oracles, and writes their judgement into the outcome.
pub(super) fn judge(record: &RunRecord, evidence: &Evidence, outcome: &mut Outcome) {
    judge_reviewed(record, evidence, outcome, &mut |_, _| {});
}

pub(super) fn judge_reviewed(record: &RunRecord, evidence: &Evidence, outcome: &mut Outcome, review: Review<'_>) {
    let (judgement, coverage) = assess_reviewed(Run::new(record, evidence), review);
    outcome.coverage = coverage;
    outcome.verdict = judgement.verdict;
    outcome.violation_times = times(&judgement.violations, record);
    outcome.violations = judgement.violations;
    outcome.violation_counts = judgement.counts;
    outcome.oracles = judgement.oracles;
    outcome.notes.extend(judgement.notes);
}

/// How long so many masters may take to choose a leader, with syncs of up to `sync`.
fn choice(scenario: &Scenario, masters: usize, sync: Duration) -> Duration {
    let parameters = &scenario.spec.parameters;
    let timeout = &parameters.raft.election_timeout;
    match scenario.runtime.tachyon() {
        None => election(timeout.min.0, timeout.max.0, if masters == 1 { Duration::ZERO } else { sync }),
        // ZooKeeper has to form, and counts a dead master's session from then on.
        Some(_) => 2 * (parameters.zookeeper.session_timeout.0 + TAKEOVER),
    }
}

/// What the scenario's parameters promise of so many masters.
pub(crate) fn bounds(scenario: &Scenario, masters: usize) -> Bounds {
    let parameters = &scenario.spec.parameters;
    let (client, chosen) = (&parameters.client, choice(scenario, masters, parameters.disk.sync.max.0));
    // A lone master cannot tell an old journal from the latest: it waits for a worker that can, until safe mode ends.
    let doubt = if masters == 1 { parameters.master.safe_mode.0 } else { Duration::ZERO };
    let start_up = scenario.profile().map_or(Duration::ZERO, |_| Profile::master_start_up(masters == 1) + PROMOTION);
    let stream = scenario.profile().map_or(Duration::ZERO, |_| STREAM_TIMEOUT);
    Bounds {
        leader: chosen + doubt + start_up,
        operation: client.retry_budget.0 + client.request_timeout.0 + stream,
        staleness: client.attribute_cache.0 + REST,
        ..Bounds::default()
    }
}

/// Of what clients see of a tree: no inodes, no versions, which depend on the order of operations.
pub(crate) fn hash(tree: &FinalTree) -> Digest {
    let mut rolling = Rolling::default();
    for (path, seen) in &tree.entries {
        rolling.bytes(path.as_bytes());
        rolling.word(seen.length << 2 | u64::from(seen.dir) << 1 | u64::from(seen.completed));
    }
    rolling.digest()
}

#[cfg(test)]
pub(super) mod tests {
    use std::time::Duration;

    use super::*;
    use crate::base::{Seed, SimTime};
    use crate::oracle::{Verdict, Violation};
    use crate::outcome::progress::Silent;
    use crate::scenario::{Scenario, load};
    use crate::world::engine::glass::Glass;
    use crate::world::lab::Lab;
    use stormglass_cache::wire::OpId;
    use stormglass_cache::wire::master::MasterRequest;

    /// Three masters on bare hosts.
    pub(in crate::runner) fn scenario(workload: &str, steps: &str) -> Scenario {
        with_replicas(3, workload, steps)
    }

    /// Three masters of Alluxio and a worker on bare hosts, with more keys.
    pub(in crate::runner) fn alluxio(keys: &str) -> Scenario {
        let store = "{url: 's3://demo/set/', endpoint: store.example.org, files: [{path: a, size: 9}]}";
        let text = format!(
            "name: still\nabout: Little happens.\nnodes: [n1, n2, n3]\nmanifests: [cache.yaml]\nunder_stores: [{store}]\n{keys}"
        );
        let read = |_: &str| Ok(include_bytes!("../../../scenarios/manifests/alluxio/cache-on-a-bucket.yaml").to_vec());
        load::parse("still.yaml", text, &read).unwrap_or_else(|error| panic!("{error}"))
    }

    fn with_replicas(count: u32, workload: &str, steps: &str) -> Scenario {
        let text = format!(
            "
name: still
about: Little happens.
nodes: [n1, n2, n3]
manifests: [dataset.yaml, runtime.yaml]
under_stores:
  - {{url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/, files: [{{path: a, size: 9}}]}}
parameters: {{client: {{retry_budget: 10s, request_timeout: 3s}}, raft: {{heartbeat: 2s, election_timeout: {{min: 6s, max: 7s}}}}}}
workload: {workload}
steps: {steps}
"
        );
        let read = |path: &str| match path {
            "dataset.yaml" => Ok(include_bytes!("../../../scenarios/manifests/goosefs/dataset.yaml").to_vec()),
            _ => Ok(include_str!("../../../scenarios/manifests/goosefs/runtime.yaml")
                .replace("replicas: 3", &format!("replicas: {count}"))
                .into_bytes()),
        };
        load::parse("still.yaml", text, &read).unwrap_or_else(|error| panic!("{error}"))
    }

    #[test]
    fn a_world_where_nothing_will_happen_is_a_deadlock_once_all_is_healed_and_the_outcome_names_who_waits() {
        let (scenario, seed) = (scenario("{}", "[{wait: 1s}]"), Seed(1));
        let mut progress = Silent;
        let mut runner = Runner::new(&scenario, seed, Lab::new(seed, Glass::plain(seed)), &mut progress);
        let host = runner.cluster.members[0].host;
        runner.system.lab.world.start(host, "client", Box::pin(std::future::pending())).unwrap();
        assert_eq!(runner.slice(SimTime::from_secs(1)), Ok(()), "nobody waits");
        let stat = MasterRequest::Stat { path: "/".into() };
        runner.system.workload.recorder().audit(0).began(OpId { client: 1, seq: 1 }, &stat);
        assert_eq!(runner.slice(SimTime::from_secs(2)), Ok(()), "the heal is still to come");
        runner.healed = Some(runner.now());
        let end = runner.slice(SimTime::from_secs(3)).unwrap_err();
        let outcome = runner.judged(Some(end));
        assert_eq!(outcome.verdict, Verdict::LivenessViolation);
        let deadlock = |violation: &&Violation| matches!(violation, Violation::Deadlock { .. });
        let Some(Violation::Deadlock { pending, tasks }) = outcome.violations.iter().find(deadlock) else {
            panic!("{:?}", outcome.violations)
        };
        assert_eq!((*pending, tasks.len()), (1, 1));
        assert!(tasks[0].contains("client main: waits for"), "{tasks:?}");
    }

    #[test]
    fn clients_die_with_their_mount_and_come_back_with_it() {
        let workload = "{clients: 2, tail: 1s, think_time: {min: 1ms, max: 2ms}, \
                        mix: {mkdir: 1, create: 0, rename: 0, delete: 1, list: 1, stat: 1, read: 0}}";
        // While the leader stands still every call waits.
        let steps = "[{wait: 3s}, {freeze: {target: leader, for: 1s}}, {wait: 500ms}, \
                     {power_loss: {target: fuse/0, restart_after: 2s}}, {wait: 4s}]";
        let (scenario, seed) = (scenario(workload, steps), Seed(1));
        let mut progress = Silent;
        let mut runner = Runner::new(&scenario, seed, Lab::new(seed, Glass::plain(seed)), &mut progress);
        let end = runner.run_phases().err();
        assert_eq!(end, None);
        let history = runner.system.workload.history();
        let died = |op: &&crate::oracle::Operation| op.to_string().contains("the client died");
        assert!(history.iter().any(|op| died(&op)), "it waited for the leader");
        let ids = |client: u32| {
            let own = history.iter().filter(|op| op.client == client).map(|op| op.op.client);
            own.collect::<std::collections::BTreeSet<_>>().len()
        };
        assert_eq!((ids(0), ids(1)), (2, 1), "a client that comes back is a new one to the masters");
        let outcome = runner.judged(end);
        assert_eq!(outcome.verdict, Verdict::Pass, "{:?}", outcome.violations);
        assert_eq!(outcome.counters.keys().find(|key| key.ends_with(".pending")), None);
    }

    #[test]
    fn only_a_write_through_close_may_wait_for_a_frozen_worker() {
        let steps = "[{wait: 1s}, {freeze: {target: worker/0, for: 2s}}, {wait: 3s}]";
        let writes_through = alluxio(&format!("workload: {{clients: 1, tail: 1s}}\nsteps: {steps}"));
        for (scenario, windows) in [(writes_through, 1), (scenario("{clients: 1, tail: 1s}", steps), 0)] {
            let (seed, mut progress) = (Seed(1), Silent);
            let mut runner = Runner::new(&scenario, seed, Lab::new(seed, Glass::plain(seed)), &mut progress);
            assert_eq!(runner.run_phases(), Ok(()));
            assert_eq!(runner.evidence().silent_workers.len(), windows);
        }
    }

    #[test]
    fn a_lone_master_is_allowed_its_safe_mode_and_no_more() {
        let (scenario, seed, mut progress) = (with_replicas(1, "{}", "[{wait: 1s}]"), Seed(1), Silent);
        let bounds = Runner::new(&scenario, seed, Lab::new(seed, Glass::plain(seed)), &mut progress).bounds();
        assert_eq!(bounds.leader, Duration::from_secs(19) + scenario.spec.parameters.master.safe_mode.0);
    }

    #[test]
    fn bounds_follow_the_parameters() {
        let (scenario, seed) = (scenario("{}", "[{wait: 1s}]"), Seed(1));
        let mut progress = Silent;
        let bounds = Runner::new(&scenario, seed, Lab::new(seed, Glass::plain(seed)), &mut progress).bounds();
        // Its election timeouts are so close together that a vote can be split once more.
        assert_eq!((bounds.operation, bounds.leader), (Duration::from_secs(13), Duration::from_millis(22_506)));
    }
}
