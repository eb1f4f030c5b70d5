//! The boot and the recovery of real Alluxio.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass_cache::wire::WriteType;

use super::diagnosis::UNRESOLVED;
use super::losses::Losses;
use super::parts::Parts;
use super::pods::Pods;
use super::workload::Clients;
use super::{OnPods, Place, Upstream, config, logs, stores};
use crate::base::{Seed, SimTime, lock};
use crate::deployment::cluster::{Cluster, Member, Programs};
use crate::harness::inject::ledger::Cause;
use crate::oracle::deadlines::REST;
use crate::oracle::{Call, Operation};
use crate::outcome::progress::{Load, Progress};
use crate::outcome::{Outcome, Phase};
use crate::runner::prompt::Prompt;
use crate::runner::{End, Runner, System};
use crate::scenario::profile::CLOSE_TIMEOUT;
use crate::scenario::{Role, Scenario};
use crate::workload::Clock;

/// How long the cluster may take to form, and each stage of its recovery.
const WITHIN: Duration = Duration::from_secs(300);
/// How long the final scan may take.
const SCAN: Duration = Duration::from_secs(1800);

impl<'a, 'p> Runner<'a, Upstream<'p>> {
    pub(super) fn upstream(
        (place, clock, pods): (&'p mut dyn Place, Clock, Option<OnPods>),
        (scenario, parts): (&'a Scenario, Parts),
        seed: Seed,
        progress: &'a mut dyn Progress,
    ) -> Self {
        let member = |(index, plan)| {
            let (host, disk) = place.machine(index);
            let mut member = Member::new(plan, host, Ipv4Addr::UNSPECIFIED);
            member.disk = disk;
            member
        };
        let (cluster, pods) = match pods {
            Some((cluster, containers)) => (cluster, Some(Pods::new(containers))),
            None => {
                let members: Vec<Member> = scenario.hosts().into_iter().enumerate().map(member).collect();
                let programs = Programs::new(scenario, &members);
                (Cluster::of_members(members, programs), None)
            }
        };

        let doors = pods.as_ref().map(|pods| pods.containers.doors.clone()).unwrap_or_default();
        let clients = Clients::new(scenario, parts, doors, seed, clock);
        let losses = Losses::new(cluster.of(Role::Master).len(), clients.epoch.clone());
        let system = Upstream {
            place,
            clients,
            pods,
            losses,
            registered: Default::default(),
            restarts: Default::default(),
            snapshots: Default::default(),
            backups: Default::default(),
            start_from: Default::default(),
            is_drawn: false,
            is_canary: false,
            is_prompted: false,
            pause: None,
            stop: Arc::default(),
            missed_steps: 0,
            parts,
            waiting: Vec::new(),
            left_out: 0,
            unresolved: Default::default(),
            causes: Default::default(),
            closes: Default::default(),
            exits: Default::default(),
            worker_power_losses: Vec::new(),
            crashes: Vec::new(),
        };
        Self::of(system, cluster, scenario, seed, progress)
    }

    /// Runs all that follows the boot, and judges the run. With a `prompt`, a user types the steps, or those after the
    /// pause.
    pub(super) fn finish(mut self, booted: Result<(), End>, prompt: Option<&mut dyn Prompt>) -> Outcome {
        let end = match prompt {
            None => booted.and_then(|()| self.run_after_boot()),
            Some(prompt) if self.system.pause.is_some() => {
                let _ends_at_the_pause = booted.and_then(|()| self.run_after_boot());
                self.system.pause = None;
                self.system.is_prompted = true;
                self.moments = Default::default();

                let _has_no_verdict = self.prompted(prompt);
                Err(End::Stopped)
            }
            Some(prompt) => self.run_typed_steps(booted, prompt),
        };

        self.leave();
        self.judged(end.err())
    }

    fn run_typed_steps(&mut self, booted: Result<(), End>, prompt: &mut dyn Prompt) -> Result<(), End> {
        self.system.is_prompted = true;
        booted.map_err(|end| self.look_around(prompt, end))?;

        self.enter(Phase::Safety);
        self.system.clients.begin();
        self.prompted(prompt)?;
        self.advance(self.now() + self.scenario.spec.workload.tail.0)?;
        self.heal_and_recover()
    }

    pub(super) fn read_log(&mut self, index: usize, line: &str) {
        let now = self.now();
        self.system.exits.errors.entry(index).or_default().read(line, now);

        if let Some((peer, is_unresolved)) = logs::failed_append(line)
            && let Some(peer) = self.cluster.members.iter().position(|member| member.plan.name == peer)
        {
            if is_unresolved {
                self.system.unresolved.insert(peer);
            } else {
                self.system.unresolved.remove(&peer);
            }
        }

        let member = &self.cluster.members[index];
        if member.plan.role == Role::Master {
            let mut facts = member.observer.facts();
            let workers = self.system.registered.entry(index).or_default();
            logs::follow(line, &mut facts, workers, member.incarnation);
            self.system.causes.read(index, line, workers, now);
            member.observer.replace(facts);

            if logs::has_joined(line) {
                self.system.losses.blank.remove(&index);
                self.system.unresolved.remove(&index);
            }
        }
    }

    /// Takes in what has happened since the last look.
    pub(super) fn look(&mut self) -> Result<(), End> {
        let now = self.now();
        for (member, line) in self.system.place.lines() {
            self.read_log(member, &line);
        }

        if self.system.pods.is_some() {
            self.follow_containers(now);
        } else {
            self.follow_hosts(now);
        }
        self.follow_exits(now);
        self.follow_leader(now, false);
        self.follow_service(now);
        self.follow_causes(now);
        self.strike_waiting(now);

        let recorder = self.system.recorder();
        let events = self.system.place.lab().map_or(0, |lab| lab.world.events());
        self.progress.on_time(now, Load { acked: recorder.acked(), open: recorder.pending() as u64, events });

        let limit = self.scenario.spec.limits.time;
        if now.elapsed() > limit.0 {
            Err(End::OverBudget(format!("the run is longer than `limits.time`, {limit}")))
        } else {
            Ok(())
        }
    }

    /// Nothing, if a leader serves, all masters have joined it, and it counts the workers that run and no others.
    fn lacks(&self) -> Vec<String> {
        let mut lacks = Vec::new();
        for (index, member) in
            self.cluster.members.iter().enumerate().filter(|(_, own)| super::is_server(own.plan.role))
        {
            let name = &member.plan.name;
            if !member.running() {
                lacks.push(format!("{name} does not run"));
            } else if self.system.losses.blank.contains(&index) {
                let why = if self.system.unresolved.contains(&index) { UNRESOLVED } else { "its journal is empty" };
                lacks.push(format!("{name} has not joined: {why}"));
            }
        }

        let Some(counted) = self.watch.leader().and_then(|leader| self.system.registered.get(&leader)) else {
            lacks.push("no master serves".into());
            return lacks;
        };
        let mut others = counted.clone();
        for worker in self.cluster.of(Role::Worker) {
            if !others.remove(&self.address_of(worker)) {
                lacks.push(format!("the leader does not count {}", self.cluster.members[worker].plan.name));
            }
        }
        lacks.extend(others.into_iter().map(|address| format!("the leader still counts a worker at {address}")));
        lacks
    }

    /// What the masters' logs call a worker.
    pub(super) fn address_of(&self, worker: usize) -> String {
        let worker = &self.cluster.members[worker];
        if self.system.parts.pods { worker.ip.to_string() } else { worker.plan.name.clone() }
    }

    pub(super) fn together(&self) -> bool {
        self.lacks().is_empty()
    }

    /// Says in the last goal what there was in its place.
    fn explain_last_goal(&mut self, instead: String) {
        if let Some(due) = self.due.last_mut().filter(|_| !instead.is_empty()) {
            due.instead = Some(instead);
        }
    }

    pub(super) fn boot(&mut self) -> Result<(), End> {
        self.enter(Phase::Boot);
        let doors = self.system.clients.doors.clone();
        self.system.place.spawn(Box::pin(async move { doors.java.attend().await }));
        if self.system.pods.is_some() {
            self.boot_pods()?;
        } else {
            self.heal_hosts();
        }

        let clients = self.system.clients.clone();
        let count = clients.spec.programs.len() as u32;
        for number in 0..count {
            self.system.place.spawn(Box::pin(clients.clone().run(number)));
        }

        let ready = |run: &Self| run.together() && clients.running.load(Ordering::Relaxed) == count;
        if !self.wait_for(WITHIN, |run| ready(run) || run.system.has_crashed())? || !ready(self) {
            if self.system.parts.pods {
                self.show("kubectl get pod -A -o wide")?;
            }
            return Err(End::Stuck("the cluster did not form".into()));
        }
        self.advance(self.now() + self.scenario.spec.parameters.master.safe_mode.0)
    }

    /// How long each stage of the recovery may take.
    fn recovery_limit(&self) -> Duration {
        if self.system.pods.is_none() {
            return WITHIN;
        }

        // A worker that has moved stays on the master's list at its old address, until it times out there.
        let master = &self.scenario.spec.parameters.master;
        WITHIN + master.worker_timeout.0 + master.lost_worker_detection.0
    }

    pub(super) fn heal_and_recover(&mut self) -> Result<(), End> {
        self.end_moments();
        self.strike_waiting(SimTime::NEVER);
        self.enter(Phase::Heal);
        if self.system.pods.is_some() {
            self.heal_pods();
        } else {
            self.heal_hosts();
        }
        self.note_heal();
        self.look()?;

        self.enter(Phase::Converge);
        if !self.require("the cluster is back together", self.recovery_limit(), Self::together)? {
            self.explain_last_goal(self.lacks().join("; "));
            // A cluster that serves without one member still has its data checked.
            if !self.led() {
                return Ok(());
            }
        }

        self.enter(Phase::Serve);
        let since = self.now();
        let probe = Upstream::probe(self);
        self.require_service(since, self.recovery_limit())?;
        if let Some(probe) = probe {
            self.system.end_probe(probe);
        }

        self.settle()
    }

    fn settle(&mut self) -> Result<(), End> {
        self.enter(Phase::Settle);
        let clients = self.system.clients.clone();
        clients.stop();

        let is_idle = |_: &mut Self| clients.running.load(Ordering::Relaxed) == 0 && clients.recorder.pending() == 0;
        self.wait_for(self.bounds().operation + WITHIN, is_idle)?;
        self.wait_for(self.until_closes_time_out(), is_idle)?;

        // A worker that has just started again counts as live before it has told which blocks it has.
        self.advance(self.now() + self.scenario.spec.parameters.master.safe_mode.0)?;

        if !self.scenario.spec.workload.final_checks.is_empty() {
            self.skip(Cause::other("final_checks"), "they do not run on real Alluxio");
        }
        self.check_data_path()?;
        self.await_releases()?;
        if self.system.is_canary {
            self.remove_written_file()?;
        }
        self.scan()?;
        self.check_uploads()
    }

    /// A daemon completes a file after its `close`, and retries that with a backoff, for example while a new leader is in
    /// safe mode. A scan during those retries would take the file for lost.
    fn await_releases(&mut self) -> Result<(), End> {
        if !self.system.parts.mount {
            return Ok(());
        }
        let is_under_way =
            |run: &Self, close: &Operation| run.system.closes.is_under_way(close, &run.system.worker_power_losses);

        let mut closes = self.system.recorder().operations();
        closes.retain(|close| is_under_way(self, close));
        let Some(last) = closes.iter().filter_map(Operation::returned).max() else { return Ok(()) };

        let retries_end = last + self.scenario.spec.parameters.client.retry_budget.0;
        self.wait_for(retries_end.since(self.now()), |run| closes.iter().all(|close| !is_under_way(run, close)))?;
        Ok(())
    }

    /// The canary: the latest closed file vanishes, and the history has no line for that.
    fn remove_written_file(&mut self) -> Result<(), End> {
        let closed = |op: &Operation| matches!(op.call, Call::Complete { .. }) && op.acked_change();
        let Some(last) = self.system.recorder().operations().into_iter().rfind(closed) else { return Ok(()) };

        let ended = Arc::<AtomicBool>::default();
        let has_ended = ended.clone();
        let doors = self.system.clients.doors.clone();
        self.system.place.spawn(Box::pin(async move {
            let _a_miss_shows_in_the_hunt = doors.administer(&["delete".into(), last.call.path().into()]).await;
            has_ended.store(true, Ordering::Relaxed);
        }));
        self.wait_for(WITHIN, |_| ended.load(Ordering::Relaxed)).map(drop)
    }

    /// Every file that the scan could read must come to be in its bucket, with the same bytes.
    fn check_uploads(&mut self) -> Result<(), End> {
        let is_through = matches!(config::write_type(self.scenario), WriteType::CacheThrough | WriteType::Through);
        let has_uploads = self.system.parts.buckets && (is_through || self.system.clients.expects_uploads);
        let mount = config::written_mount(self.scenario).filter(|mount| has_uploads && stores::is_on_s3(mount));
        let Some((mount, tree)) = mount.zip(self.final_tree.as_ref()) else { return Ok(()) };

        let mut missing = tree.entries.clone();
        missing.retain(|(path, seen)| {
            seen.completed && seen.length > 0 && tree.unreadable.iter().all(|file| file.path != *path)
        });

        let since = self.now();
        self.wait_for(self.recovery_limit(), |run| {
            missing.retain(|(path, seen)| !stores::has_object(&run.cluster, mount, path, seen.length));
            missing.is_empty()
        })?;

        let instead = missing.first().map(|(path, _)| format!("the object of {path} is missing or has other bytes"));
        self.note_due("every written file is in its bucket", since, instead);
        Ok(())
    }

    /// How long an open close may still wait for a worker that lost its power under it.
    fn until_closes_time_out(&self) -> Duration {
        let open = self.system.recorder().operations().into_iter().filter(|op| op.returned().is_none());
        let lost = open.filter_map(|op| self.system.worker_power_losses.iter().find(|at| op.is_close_open_at(**at)));
        lost.max().map_or(Duration::ZERO, |at| (*at + CLOSE_TIMEOUT + self.bounds().operation + REST).since(self.now()))
    }

    /// A read that fails breaks no rule of the history, so without this a cluster that serves only metadata would pass.
    fn check_data_path(&mut self) -> Result<(), End> {
        let ended = Arc::<AtomicBool>::default();
        self.system.place.spawn(Box::pin(self.system.clients.clone().use_data_path(ended.clone())));

        if !self.require("a new file and every stored file can be read", self.recovery_limit(), |_| {
            ended.load(Ordering::Relaxed)
        })? {
            let awaited = lock(&self.system.clients.awaited).clone();
            self.explain_last_goal(awaited);
        }
        ended.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn scan(&mut self) -> Result<(), End> {
        let since = self.now();
        let scanned = Arc::new(Mutex::new(None));

        let clients = self.system.clients.clone();
        let into = scanned.clone();
        self.system.place.spawn(Box::pin(async move {
            let tree = clients.scan().await;
            *lock(&into) = Some(tree);
        }));

        self.wait_for(SCAN, |_| lock(&scanned).is_some())?;
        let tree = lock(&scanned).take();
        self.note_scan(since, tree);
        Ok(())
    }
}
