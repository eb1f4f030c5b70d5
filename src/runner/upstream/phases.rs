//! The boot and the recovery of real Alluxio.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::losses::Losses;
use super::pods::Pods;
use super::workload::Clients;
use super::{OnPods, Place, Upstream, logs};
use crate::base::{Seed, lock};
use crate::deployment::cluster::{Cluster, Member, Programs};
use crate::oracle::Due;
use crate::oracle::deadlines::REST;
use crate::outcome::progress::{Load, Progress};
use crate::outcome::{Outcome, Phase};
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
        scenario: &'a Scenario,
        seed: Seed,
        progress: &'a mut dyn Progress,
    ) -> Self {
        let member = |(index, plan)| {
            let (host, disk) = place.machine(index);
            let mut member = Member::new(plan, host, Ipv4Addr::UNSPECIFIED);
            member.disk = disk;
            member
        };
        let (cluster, pods) = pods.map(|(cluster, containers)| (cluster, Pods::new(containers))).unzip();
        let cluster = cluster.unwrap_or_else(|| {
            let members: Vec<Member> = scenario.hosts().into_iter().enumerate().map(member).collect();
            let programs = Programs::new(scenario, &members);
            Cluster::of_members(members, programs)
        });
        let (registered, restarts, snapshots, triggers, crashes) = Default::default();
        let (is_drawn, exits, worker_power_losses, backups, start_from) = Default::default();
        let clients = Clients::new(scenario, seed, clock);
        let losses = Losses::new(cluster.of(Role::Master).len(), clients.epoch.clone());
        let system = Upstream {
            place,
            clients,
            registered,
            restarts,
            snapshots,
            backups,
            start_from,
            pods,
            losses,
            triggers,
            is_drawn,
            exits,
            worker_power_losses,
            crashes,
        };
        Self::of(system, cluster, scenario, seed, progress)
    }

    /// In a storm that `is_drawn` for this run, any time is as good for a fault as its trigger's. Otherwise a missed trigger is no pass.
    pub(super) fn run(mut self, is_drawn: bool) -> Outcome {
        self.system.is_drawn = is_drawn;
        let end = self.tell().err();
        for (trigger, at) in std::mem::take(&mut self.system.triggers).into_iter().filter(|_| !is_drawn) {
            self.faults.injector.skip(
                trigger,
                at,
                "it names an event of our own cache, so its fault came at once".into(),
            );
        }
        self.leave();
        self.judged(end)
    }

    pub(super) fn read_log(&mut self, index: usize, line: &str) {
        let member = &self.cluster.members[index];
        if member.plan.role == Role::Master {
            let mut facts = member.observer.facts();
            logs::follow(line, &mut facts, self.system.registered.entry(index).or_default(), member.incarnation);
            member.observer.replace(facts);
            logs::has_joined(line).then(|| self.system.losses.blank.remove(&index));
        }
    }

    /// Takes in what has happened since the last look.
    pub(super) fn look(&mut self) -> Result<(), End> {
        let now = self.now();
        self.system.place.lines().iter().for_each(|(member, line)| self.read_log(*member, line));
        if self.system.pods.is_some() {
            self.follow_containers(now);
        } else {
            self.follow_hosts(now);
        }
        self.follow_exits(now);
        self.follow_leader(now, false);
        self.follow_service(now);
        let (recorder, limit) = (self.system.recorder(), self.scenario.spec.limits.time);
        let events = self.system.place.lab().map_or(0, |lab| lab.world.events());
        self.progress.on_time(now, Load { acked: recorder.acked(), open: recorder.pending() as u64, events });
        if now.elapsed() > limit.0 {
            Err(End::OverBudget(format!("the run is longer than `limits.time`, {limit}")))
        } else {
            Ok(())
        }
    }

    /// A leader serves, and counts the workers that run and no others.
    fn together(&self) -> bool {
        let name = |own: &Member| if self.system.pods.is_some() { own.ip.to_string() } else { own.plan.name.clone() };
        let workers = &self.cluster.members[self.cluster.of(Role::Worker)];
        let counted = self.watch.leader().and_then(|leader| self.system.registered.get(&leader));
        counted.is_some_and(|counted| *counted == workers.iter().map(name).collect())
            && self.cluster.members.iter().all(|member| member.running() || !super::is_server(member.plan.role))
            && self.system.losses.blank.is_empty()
    }

    pub(super) fn boot(&mut self) -> Result<(), End> {
        self.enter(Phase::Boot);
        if self.system.pods.is_some() {
            self.boot_pods()?;
        } else {
            self.heal_hosts();
        }
        let clients = self.system.clients.clone();
        let count = clients.spec.programs.len() as u32;
        (0..count).for_each(|number| self.system.place.spawn(Box::pin(clients.clone().run(number))));
        let ready = |run: &Self| run.together() && clients.running.load(Ordering::Relaxed) == count;
        if !self.wait_for(WITHIN, |run| ready(run) || run.system.has_crashed())? || !ready(self) {
            return Err(End::Stuck("the cluster did not form".into()));
        }
        self.advance(self.now() + self.scenario.spec.parameters.master.safe_mode.0)
    }

    /// Waits for something that is due after the heal.
    fn require(&mut self, wanted: &str, condition: impl Fn(&Self) -> bool) -> Result<bool, End> {
        // A worker that has moved stays on the master's list at its old address, until it times out there.
        let master = &self.scenario.spec.parameters.master;
        let moved = self.system.pods.as_ref().map(|_| master.worker_timeout.0 + master.lost_worker_detection.0);
        let within = WITHIN + moved.unwrap_or_default();
        let (since, came) = (self.now(), self.wait_for(within, |run| condition(run))?);
        let instead = (!came).then(|| format!("not within {within:?}"));
        self.due.push(Due { step: None, wanted: wanted.into(), instead, since, at: self.now(), needs_core: true });
        Ok(came)
    }

    pub(super) fn heal_and_recover(&mut self) -> Result<(), End> {
        self.enter(Phase::Heal);
        if self.system.pods.is_some() {
            self.heal_pods();
        } else {
            self.heal_hosts();
        }
        self.note_heal();
        self.look()?;
        self.enter(Phase::Converge);
        if !self.require("the cluster is back together", Self::together)? {
            return Ok(());
        }
        self.enter(Phase::Serve);
        let (since, probe) = (self.now(), Upstream::probe(self));
        self.require("changes are acknowledged again", |run| run.system.recorder().last_ack() > Some(since))?;
        probe.into_iter().for_each(|probe| self.system.end_probe(probe));
        self.enter(Phase::Settle);
        let clients = self.system.clients.clone();
        clients.stop();
        let idle = |_: &mut Self| clients.running.load(Ordering::Relaxed) == 0 && clients.recorder.pending() == 0;
        self.wait_for(self.bounds().operation + WITHIN, idle)?;
        self.wait_for(self.until_closes_time_out(), idle)?;
        // A worker that has just started again counts as live before it has told which blocks it has.
        self.advance(self.now() + self.scenario.spec.parameters.master.safe_mode.0)?;
        if !self.scenario.spec.workload.final_checks.is_empty() {
            self.skip("final_checks".into(), "they do not run on real Alluxio");
        }
        self.check_data_path()?;
        self.scan()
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
        self.require("a new file and every stored file can be read", |_| ended.load(Ordering::Relaxed))?;
        ended.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn scan(&mut self) -> Result<(), End> {
        let (since, clients, scanned) = (self.now(), self.system.clients.clone(), Arc::new(Mutex::new(None)));
        let into = scanned.clone();
        self.system.place.spawn(Box::pin(async move {
            let tree = clients.scan().await;
            *lock(&into) = Some(tree);
        }));
        self.wait_for(SCAN, |_| lock(&scanned).is_some())?;
        let scanned = lock(&scanned).take().unwrap_or_else(|| Err("it did not end".into()));
        let (wanted, instead) = ("the final scan sees the whole tree".into(), scanned.as_ref().err().cloned());
        self.due.push(Due { step: None, wanted, instead, since, at: self.now(), needs_core: true });
        self.final_tree = scanned.ok();
        Ok(())
    }
}
