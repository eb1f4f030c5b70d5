//! The course of one run: phases in order, time in slices, and everything that is looked at in between.
//!
//! boot -> safety (the steps, under load) -> heal -> converge -> serve -> settle, then the record for the oracles.
//!
//! This file, `steps`, `moments`, `prompted`, `expect` and `fluid` serve every [`System`]. `live` has our real
//! processes, and `upstream` real Alluxio; the other files are the simulated cache.

#[cfg(test)]
mod app_tests;
mod audit;
mod calm;
mod chaos;
mod commands;
mod core;
mod derived;
mod disks;
mod expect;
mod final_checks;
mod fluid;
mod kubernetes;
mod load;
mod lost_path;
mod missing;
mod moments;
mod obstacles;
mod panics;
mod pending;
mod phases;
mod placement;
mod prompted;
mod real;
mod record;
mod recovery;
mod release;
mod restore;
mod rolling;
mod shared;
mod shell;
mod shortfall;
mod simulated;
mod steps;
mod stuck;
mod survey;
mod system;
mod timers;
mod touched;
mod twin;
mod unfinished;
mod observers;
mod feedback;
pub mod live;
pub mod prompt;
mod start;
pub mod upstream;
pub(crate) mod watch;
mod workerless;
mod wrong_keys;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use self::core::CoreWatch;
use self::moments::Moments;
use self::simulated::Simulated;
pub use self::start::visit;
pub use self::start::{Options, run, run_interactively};
pub use self::start::{run_small, run_varied};
use self::system::System;
use self::watch::Watch;
use crate::base::{Seed, SimTime, Stream};
use crate::deployment::cluster::Cluster;
use crate::faults::Faults;
use crate::harness::inject::ledger::Cause;
use crate::oracle::{Due, FinalTree, Goal};
use crate::outcome::progress::{FaultNews, Progress};
use crate::outcome::{Outcome, Phase, PhaseTime};
use crate::scenario::{Fault, Scenario};
use crate::shell::Variables;

/// Time between two looks at the cluster: the resolution of failover times.
pub const SLICE: Duration = Duration::from_millis(20);

/// Why a run ends before its scenario does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// A budget is spent: which.
    OverBudget(String),
    /// Nothing is scheduled while operations are pending: the tasks and what they wait for.
    Deadlock(Vec<String>),
    /// The scenario cannot go on: why.
    Stuck(String),
    /// The user interrupted a step at the prompt, or a storm has failed and need not go on.
    Stopped,
}

/// A run under way.
pub(crate) struct Runner<'a, S = Simulated<'a>> {
    system: S,
    scenario: &'a Scenario,
    seed: Seed,
    cluster: Cluster,
    faults: Faults,
    watch: Watch,
    core: CoreWatch,
    progress: &'a mut dyn Progress,
    outcome: Outcome,
    /// Picks whom the step means where one of several is meant.
    chance: Stream,
    /// What the scenario looks out for.
    moments: Moments,
    /// How often each step was taken, by what it says.
    taken: BTreeMap<String, u64>,
    /// What had to come about so far.
    due: Vec<Due>,
    /// What the scenario waited for in vain.
    goals: Vec<Goal>,
    idle_updates: Vec<rolling::IdleUpdate>,
    /// The step of the scenario that is done now.
    at_step: Option<usize>,
    /// Whether the last step was a `wait`.
    has_waited: bool,
    final_tree: Option<FinalTree>,
    healed: Option<SimTime>,
    phase: Option<(Phase, SimTime)>,
    /// What the user's shell remembers from line to line.
    variables: Arc<Variables>,
    /// The revision of the API server's objects that the listener knows.
    reported_revision: u64,
}

impl<'a, S: System> Runner<'a, S> {
    fn of(system: S, cluster: Cluster, scenario: &'a Scenario, seed: Seed, progress: &'a mut dyn Progress) -> Self {
        Self {
            system,
            scenario,
            seed,
            cluster,
            faults: Faults::default(),
            watch: Watch::default(),
            core: CoreWatch::default(),
            progress,
            outcome: Outcome::new(scenario, seed),
            chance: seed.stream("story", 0),
            moments: Moments::default(),
            taken: BTreeMap::new(),
            due: Vec::new(),
            goals: Vec::new(),
            idle_updates: Vec::new(),
            at_step: None,
            has_waited: false,
            final_tree: None,
            healed: None,
            phase: None,
            variables: Arc::default(),
            reported_revision: 0,
        }
    }

    /// Runs all phases.
    fn run_phases(&mut self) -> Result<(), End> {
        S::boot(self)?;
        self.run_after_boot()
    }

    fn run_after_boot(&mut self) -> Result<(), End> {
        self.enter(Phase::Safety);
        S::under_load(self)?;
        self.advance(self.now() + self.scenario.spec.workload.tail.0)?;

        S::heal_and_recover(self)
    }

    fn now(&self) -> SimTime {
        self.system.now()
    }

    fn enter(&mut self, phase: Phase) {
        self.leave();
        let now = self.now();
        self.phase = Some((phase, now));
        self.system.trace("phase", phase.to_string());
        self.progress.on_phase(now, phase);
    }

    fn leave(&mut self) {
        if let Some((phase, from)) = self.phase.take() {
            self.outcome.phases.push(PhaseTime { phase, from, until: self.now() });
            S::left_phase(self);
        }
    }

    /// Lets time pass until `until`.
    fn advance(&mut self, until: SimTime) -> Result<(), End> {
        S::advance(self, until)
    }

    /// Lets time pass until `condition` holds, at most `bound`. Gives whether it does.
    fn wait_for(&mut self, bound: Duration, mut condition: impl FnMut(&mut Self) -> bool) -> Result<bool, End> {
        let end = self.now() + bound;
        loop {
            if condition(self) {
                return Ok(true);
            }
            if self.now() >= end {
                return Ok(false);
            }
            let next = (self.now() + SLICE).min(end);
            self.advance(next)?;
        }
    }

    /// Notes that all faults have ended.
    fn note_heal(&mut self) {
        self.healed = Some(self.now());
        self.watch.look_afresh();
        self.core.heals();
    }

    /// Looks whether a majority works, and who leads. A cluster that its user takes down has no outage.
    fn follow_leader(&mut self, now: SimTime, going_down: bool) {
        if going_down {
            self.core.form_anew();
        } else if self.core.look(&self.cluster, &self.faults, now) {
            // Whoever led all the time leads now too, and is told of again.
            self.watch.look_afresh();
        }
        if let Some(failover) = self.watch.look(&self.cluster, now) {
            let name = failover.new_leader.as_deref().unwrap_or_default();
            self.system.trace("failover", format!("{name} leads after {}", failover.fault));
            self.progress.on_failover(now, &failover);
        }
    }

    /// Reports the failovers that a client has seen end, and changes of roles and of pods.
    fn follow_service(&mut self, now: SimTime) {
        // Without writers, the first change after the heal is the harness's own, and says nothing about a failover.
        let asked = self.healed.is_none() || self.scenario.spec.workload.writes();
        let last_ack = self.system.recorder().last_ack().filter(|_| asked);
        for failover in self.watch.note_service(last_ack) {
            self.progress.on_failover(now, &failover);
        }

        if let Some(kubernetes) = &self.cluster.kubernetes {
            let revision = kubernetes.decisive_revision();
            if std::mem::replace(&mut self.reported_revision, revision) != revision {
                self.progress.on_placement(now, &|| placement::placement(kubernetes, self.scenario));
            }
        }

        let cut_off = self.faults.cut_anyone().then_some(|index| self.faults.cut_off(index));
        if let Some(roles) = self.watch.changed_roles(&self.cluster, cut_off) {
            let shown = roles.iter().zip(&self.cluster.members).filter(|(_, member)| self.system.shows(member));
            self.progress.on_roles(now, &Vec::from_iter(shown.map(|(state, _)| state.clone())));
        }

        // A deposed leader that claims its old term again does not lead.
        let leader = self.watch.last_term().filter(|(member, _)| self.watch.leader() == Some(*member));
        let leader = leader.map(|(member, term)| (self.cluster.members[member].plan.name.as_str(), term));
        self.progress.on_service(now, leader, last_ack);
    }

    /// Reports a fault that was injected. One that hits the leader begins a failover.
    fn note_injected(&mut self, fault: &Fault, members: &[usize]) {
        let news = if fault.is_remedy() { FaultNews::Remedies } else { FaultNews::Begins };
        self.note_fault(&fault.into(), &self.cluster.names(members), news);
        let hits_leader = self.watch.last_leader().is_some_and(|leader| members.contains(&leader));
        if !fault.is_remedy() && hits_leader && fault.ends_leadership() {
            self.watch.leader_hit(&self.cluster, &fault.to_string(), self.now());
        }
    }

    fn note_ended(&mut self, faults: &[(Cause, Vec<String>)]) {
        faults.iter().for_each(|(fault, hosts)| self.note_fault(fault, hosts, FaultNews::Ends));
    }

    /// Notes a step that this system cannot carry out.
    fn skip(&self, step: Cause, why: &str) {
        self.faults.injector.skip(step, self.now(), why.into());
    }

    fn note_fault(&mut self, fault: &Cause, hosts: &[String], news: FaultNews) {
        self.system.trace("fault", news.line(&fault.step, hosts));
        self.progress.on_fault(self.now(), fault, hosts, news);
    }
}
