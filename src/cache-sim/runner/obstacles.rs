//! What still holds a cluster up after a storm, and how long each step of its recovery may take once nothing does.
//!
//! An obstacle is a timer of TCP or Kubernetes that a fault has wound up, or an earlier step of the recovery. A stall without one is a bug,
//! even if a periodic retry ends it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use stormglass_kube::fluid::api::CALCULATING;
use stormglass_kube::store::Object;

use super::observers::objects::UNCOUNTED;
use super::pending::Check;
use super::stuck::Wait;
use super::timers::abandoned_write_lifetime;
use super::{Runner, Simulated};
use crate::base::SimTime;
use crate::oracle::cluster::BACK_OFF_MAX;
use crate::oracle::deadlines::{REACTION, RESPONSE, REST, STATUS_LAG};
use crate::scenario::Role;

/// When each kind of obstacle was last seen, or will end.
#[derive(Default)]
pub(super) struct Obstacles {
    retransmission: SimTime,
    /// A master or worker did not run, or a master had no DNS record.
    absent_server: SimTime,
    /// The masters had no leader. L1 bounds that.
    no_leader: SimTime,
    /// Since when the leader has counted a worker that is gone.
    surplus_since: Option<SimTime>,
    surplus_worker: SimTime,
    /// A worker kept room for a block whose writer a fault had stopped.
    abandoned_write: SimTime,
    /// Fluid may not have noticed yet that a fault has failed its count of a dataset's files.
    failed_count: SimTime,
    /// A pod or a workload took the time that its own spec asks for.
    slow_by_spec: SimTime,
    /// The end of each back-off of a kubelet, by the pod's UID and the container's restarts.
    back_offs: BTreeMap<(String, u64), SimTime>,
}

impl Obstacles {
    /// A dataset is still uncounted. Fluid repeats a failed count in its next round, and reads the result in the round after that.
    fn note_uncounted(&mut self, healed: SimTime, now: SimTime) {
        let countable_since = healed.max(self.no_leader).max(self.retransmission);
        self.failed_count = now.min(countable_since + STATUS_LAG);
    }

    /// A failed count holds up nothing but the count itself.
    fn explains_by_count(&self, wait: &Wait, limit: Duration, now: SimTime) -> bool {
        wait.seen == UNCOUNTED && now.since(self.failed_count) <= limit
    }
}

impl Runner<'_, Simulated<'_>> {
    /// Called every second.
    pub(super) fn follow_obstacles(&mut self) {
        if !self.system.recovery.is_calm {
            return;
        }
        let now = self.now();
        let mut seen = std::mem::take(&mut self.system.recovery.obstacles);

        // A connection across a partition that still stands is of no use to anybody.
        if self.system.lab.world.retransmitting().is_some() && self.healed.is_some() {
            seen.retransmission = now;
        }
        if !self.led() {
            seen.no_leader = now;
        }

        let workers =
            self.cluster.members[self.cluster.of(Role::Worker)].iter().filter(|worker| worker.running()).count();
        if workers < self.wanted_workers() || self.absent_master().is_some() {
            seen.absent_server = now;
        }

        let counted = self
            .watch
            .leader()
            .map_or(0, |leader| self.cluster.members[leader].observer.look(|facts| facts.live_workers));
        seen.surplus_since = (counted > workers).then(|| seen.surplus_since.unwrap_or(now));
        if let Some(since) = seen.surplus_since {
            let master = &self.scenario.spec.parameters.master;
            seen.surplus_worker = now.min(since + master.worker_timeout.0 + master.lost_worker_detection.0);
        }

        let expired = self.healed.unwrap_or(now) + abandoned_write_lifetime();
        if now <= expired
            && self.system.workload.over()
            && !self.faults.ledger.entries.is_empty()
            && self.has_unfinished_block()
        {
            seen.abandoned_write = now;
        }

        let is_uncounted = |dataset: &Object| dataset.at("status.ufsTotal").is_some_and(|total| total == CALCULATING);
        if self.objects("datasets").iter().any(|dataset| is_uncounted(dataset))
            && !self.faults.ledger.entries.is_empty()
        {
            seen.note_uncounted(self.healed.unwrap_or(now), now);
        }

        let sets = ["deployments", "replicasets", "statefulsets", "daemonsets"]
            .into_iter()
            .flat_map(|kind| self.objects(kind));
        if sets.chain(self.objects("jobs")).any(|workload| waits_by_its_spec(&workload)) {
            seen.slow_by_spec = now;
        }

        // The back-off of a pod ends with that pod.
        let pods = self.objects("pods");
        for ((uid, _), end) in &mut seen.back_offs {
            if *end > now && !pods.iter().any(|pod| pod.uid() == uid) {
                *end = now;
            }
        }

        for pod in pods {
            if is_slow_by_its_spec(&pod) {
                seen.slow_by_spec = now;
            }
            for restarts in backed_off_containers(&pod) {
                seen.back_offs.entry((pod.uid().to_owned(), restarts)).or_insert(now + back_off(restarts));
            }
        }
        self.system.recovery.obstacles = seen;
    }

    /// Whether the wait is for a count that Fluid has to repeat, and that is not late yet.
    pub(super) fn awaits_repeated_count(&self, wait: &Wait) -> bool {
        let seen = &self.system.recovery.obstacles;
        self.stall_limit(Check::Objects).is_some_and(|limit| seen.explains_by_count(wait, limit, self.now()))
    }

    /// When the last obstacle to a check went.
    pub(super) fn clear_since(&self, check: Check) -> SimTime {
        let seen = &self.system.recovery.obstacles;
        let of_all = seen.retransmission.max(self.core.last_end());
        let of_cache = seen.absent_server.max(seen.no_leader).max(seen.surplus_worker);

        let back_off = seen.back_offs.values().copied().max().unwrap_or_default();
        let of_objects = back_off
            .max(seen.slow_by_spec)
            .max(self.faults.ledger.backoff_end())
            .max(self.system.observers.objects_moved());

        of_all.max(match check {
            Check::Masters | Check::Objects => of_objects,
            Check::Status => of_objects.max(of_cache).max(seen.abandoned_write),
            Check::Rest => of_objects.max(of_cache),
            _ => of_cache,
        })
    }

    /// How long a check may stay pending without an obstacle and without progress. None if it does not depend on the cluster.
    pub(super) fn stall_limit(&self, check: Check) -> Option<Duration> {
        let parameters = &self.scenario.spec.parameters;
        let of_workers = RESPONSE + parameters.worker.heartbeat.0 + parameters.master.safe_mode.0;

        Some(match check {
            Check::Delivered | Check::Scan => return None,
            // Retransmissions cannot be told apart while a partition stands.
            Check::Majority => REACTION + self.bounds().leader,
            Check::Together | Check::Equal | Check::Redirects | Check::Space => {
                of_workers + parameters.raft.election_timeout.max.0
            }
            Check::Service => REACTION / 2 + of_workers,
            Check::Persisted => REACTION,
            Check::Status => STATUS_LAG + RESPONSE,
            Check::Masters | Check::Objects | Check::Rest => REACTION + RESPONSE,
        })
    }
}

fn items<'a>(object: &'a Object, path: &str) -> impl Iterator<Item = &'a Value> {
    object.at(path).and_then(Value::as_array).into_iter().flatten()
}

/// Whether a workload has a long `minReadySeconds`, or is a Job between two attempts.
fn waits_by_its_spec(workload: &Object) -> bool {
    let number = |path| workload.at(path).and_then(Value::as_u64).unwrap_or(0);
    let retries = number("status.failed") > 0 && !workload.is_true("Complete") && !workload.is_true("Failed");

    retries || number("spec.minReadySeconds") > RESPONSE.as_secs()
}

/// Whether it waits for its own programs: an init container, a probe, work that will end, or a long grace period.
fn is_slow_by_its_spec(pod: &Object) -> bool {
    let runs = |container: &Value| container["state"]["running"].is_object();
    let is_starting = |container: &Value| runs(container) && container["ready"] != true;
    let has_probe = |status: &&Value| {
        let mut specs = items(pod, "spec.containers").filter(|spec| spec["name"] == status["name"]);
        specs.any(|spec| spec["readinessProbe"].is_object() || spec["startupProbe"].is_object())
    };
    if items(pod, "status.initContainerStatuses").any(is_starting)
        || items(pod, "status.containerStatuses").filter(has_probe).any(is_starting)
    {
        return true;
    }

    let will_end = pod.at("spec.restartPolicy").is_some_and(|policy| policy != "Always");
    let has_long_grace = pod.meta.deletion_grace_period_seconds > Some(RESPONSE.as_secs().cast_signed());
    (will_end || has_long_grace) && items(pod, "status.containerStatuses").any(runs)
}

/// The restart counts of the containers that wait in `CrashLoopBackOff`.
fn backed_off_containers(pod: &Object) -> impl Iterator<Item = u64> {
    let lists = ["status.initContainerStatuses", "status.containerStatuses"];
    let containers = lists.into_iter().flat_map(|list| items(pod, list));

    let waiting = containers.filter(|container| container["state"]["waiting"]["reason"] == "CrashLoopBackOff");
    waiting.map(|container| container["restartCount"].as_u64().unwrap_or(0))
}

/// A kubelet waits 10 s at first, and twice as long after each restart.
fn back_off(restarts: u64) -> Duration {
    BACK_OFF_MAX.min(REST * (1 << restarts.min(8)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use k8s_openapi::jiff::Timestamp;
    use serde_json::json;

    use super::*;
    use crate::base::Seed;
    use crate::outcome::progress::Silent;
    use crate::runner::record::tests::scenario;
    use crate::scenario::ExpectedVerdict;
    use crate::world::engine::glass::Glass;
    use crate::world::lab::Lab;
    use stormglass_kube::kind::Kinds;
    use stormglass_kube::store::{Part, Patch, Store, StoreConfig, Validation};

    #[test]
    fn an_uncounted_dataset_is_an_obstacle_for_one_round_only() {
        let healed = SimTime::ZERO + REST;
        let mut seen = Obstacles::default();

        seen.note_uncounted(healed, healed + REST);
        assert_eq!(seen.failed_count, healed + REST);

        seen.note_uncounted(healed, healed + STATUS_LAG * 5);
        assert_eq!(seen.failed_count, healed + STATUS_LAG);
    }

    #[test]
    fn a_failed_count_excuses_no_other_object() {
        let seen = Obstacles { failed_count: SimTime::ZERO + REST, ..Obstacles::default() };
        let explains = |wrong, after| {
            let wait = Wait::new("dataset demo", "settled", wrong);
            seen.explains_by_count(&wait, RESPONSE, seen.failed_count + after)
        };

        assert!(explains(UNCOUNTED, RESPONSE));
        assert!(!explains(UNCOUNTED, RESPONSE + REST));
        assert!(!explains("locked by an operation", REST));
    }

    #[test]
    fn only_a_probe_lets_a_running_container_take_its_time() {
        let is_slow = |container: Value, ready: bool| {
            let kinds = Arc::new(Kinds::builtin());
            let pods = kinds.by_word("pods").unwrap();
            let now = Timestamp::UNIX_EPOCH;
            let mut store = Store::new(kinds.clone(), StoreConfig::default(), Seed(1).stream("store", 0), now);

            let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": {"containers": [container]}});
            let key = store.create(pods, "default", pod, Validation::Warn, now).unwrap().key.clone();

            let status = json!({"containerStatuses": [{"name": "a", "ready": ready, "state": {"running": {}}}]});
            let patch = Patch::Merge(json!({"status": status}));
            is_slow_by_its_spec(&store.patch(pods, &key, &patch, Part::Status, Validation::Warn).unwrap())
        };
        let probed = || json!({"name": "a", "image": "nginx", "readinessProbe": {"exec": {"command": ["true"]}}});

        assert!(is_slow(probed(), false));
        assert!(!is_slow(probed(), true));
        assert!(!is_slow(json!({"name": "a", "image": "nginx"}), false));
    }

    #[test]
    fn a_follower_that_hangs_without_a_fault_ends_the_recovery_within_a_minute() {
        let seed = Seed(1);
        let mut plan = scenario("{clients: 1}", "[{wait: 1s}]");
        plan.spec.verdict = ExpectedVerdict::ByBudget;
        plan.spec.seed = Some(seed);

        let mut progress = Silent;
        let mut runner = Runner::new(&plan, seed, Lab::new(seed, Glass::plain(seed)), &mut progress);
        runner.boot().unwrap();
        runner.system.recovery.is_calm = true;
        assert_eq!(runner.recover(&[Check::Equal]), Ok(()));

        let follower = runner.cluster.of(Role::Master).find(|master| Some(*master) != runner.watch.leader()).unwrap();
        runner.system.lab.world.freeze(runner.cluster.members[follower].process.unwrap());
        runner.system.workload.start();
        runner.advance(runner.now() + REST).unwrap();

        let since = runner.now();
        assert!(runner.recover(&[Check::Equal]).is_err());
        assert!((RESPONSE..RESPONSE * 2).contains(&runner.now().since(since)), "{}", runner.now());
    }
}
