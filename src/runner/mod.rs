//! The course of one run: phases in order, time in slices, and everything that is looked at in between.
//!
//! boot -> safety (the steps, under load) -> heal -> converge -> serve -> settle, then the record for the oracles.

#[cfg(test)]
mod app_tests;
mod audit;
mod calm;
mod chaos;

mod core;
mod disks;
mod expect;
mod final_checks;
mod kubernetes;
mod load;
mod missing;
mod moments;
mod panics;
mod pending;
mod phases;
mod prompted;
mod record;
mod recovery;
mod shared;
mod shell;
mod steps;
mod stuck;
mod observers;
mod feedback;
pub(crate) mod live;
pub(crate) mod prompt;
mod start;
pub(crate) mod watch;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::base::{Seed, SimTime, Stream};
use crate::deployment::cluster::{Cluster, Life, build};
use crate::deployment::kubernetes::{DRAIN_HELD_UP, Kubernetes};
use crate::faults::{Aim, Faults, lacking, left_out};
use crate::oracle::fault_ledger::Cause;
use crate::oracle::observer::Registered;
use crate::oracle::{Due, FinalTree, Goal};
use crate::outcome::progress::{FaultNews, Load, Progress};
use crate::outcome::{Outcome, Phase, PhaseTime};
use crate::runner::prompt::Prompt;
use crate::runner::watch::Watch;
use crate::scenario::fault::Pause;
use crate::scenario::{Fault, Scenario, Target};
use crate::shell::Variables;
use crate::trace::Kind;
use crate::world::engine::Stop;
use crate::world::lab::Lab;

use self::audit::{Auditor, Logs};
use self::core::CoreWatch;
use self::core::{largest_group, most_heard};
use self::disks::DiskWatch;
use self::load::Workload;
use self::load::under_store;
use self::moments::Moments;
use self::observers::Observers;
use self::record::{bounds, hash};
use self::shell::other as other_command;
pub(crate) use self::start::run_varied;
pub use self::start::{Options, run, run_interactively};
use crate::oracle::deadlines::SHORT;

/// Time between two looks at the cluster: the resolution of failover times.
pub const SLICE: Duration = Duration::from_millis(20);

/// A program that ended by itself is started again after this long: a kubelet's first back-off.
const RESTART_AFTER: Duration = Duration::from_secs(10);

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
pub struct Runner<'a> {
    scenario: &'a Scenario,
    seed: Seed,
    lab: Lab,
    cluster: Cluster,
    faults: Faults,
    watch: Watch,
    core: CoreWatch,
    disks: DiskWatch,
    observers: Observers,
    registered: Registered,
    auditor: Auditor,
    workload: Workload,
    progress: &'a mut dyn Progress,
    /// Asked for steps in place of the scenario's own.
    prompt: Option<&'a mut dyn Prompt>,
    /// Set from outside to end a step that was asked for.
    stop: Arc<AtomicBool>,
    outcome: Outcome,
    /// Picks whom the step means where one of several is meant.
    chance: Stream,
    /// How often each step was taken, by what it says.
    taken: BTreeMap<String, u64>,
    /// Programs to be started again: when, which.
    restarts: Vec<(SimTime, usize)>,
    /// What had to come about so far.
    due: Vec<Due>,
    /// What the scenario waited for in vain.
    goals: Vec<Goal>,
    /// What the scenario looks out for.
    moments: Moments,
    experiments: chaos::Experiments,
    /// The step of the scenario that is done now.
    at_step: Option<usize>,
    final_tree: Option<FinalTree>,
    recovery: recovery::Recovery,
    waits: stuck::Waits,
    healed: Option<SimTime>,
    /// The oracles have their evidence: what follows is no longer observed.
    recorded: bool,
    phase: Option<(Phase, SimTime)>,
    told: SimTime,
    /// What the user's shell remembers from line to line.
    variables: Arc<Variables>,
    /// Hosts whose programs are to be started.
    starts: shell::Starts,
    /// When the second that is counted began, and how many events there were then.
    second: (SimTime, u64),
}

impl<'a> Runner<'a> {
    /// Builds the cluster in a new world; nothing runs yet.
    pub fn new(scenario: &'a Scenario, seed: Seed, lab: Lab, progress: &'a mut dyn Progress) -> Self {
        panics::listen();
        let cluster = build(&lab, scenario, seed);
        let workload = Workload::new(&lab, scenario, &cluster);
        let logs = Logs::new(&lab, scenario, &cluster);
        let observers = Observers::new(&lab, scenario, logs.clone());
        let auditor = Auditor::new(&lab, &cluster, logs);
        if let Some(kubernetes) = &cluster.kubernetes {
            kubernetes.keep_history(workload.recorder());
        }
        let mut outcome = Outcome::new(scenario, seed);
        outcome.engine = lab.world.kind();
        outcome.notes.extend(left_out(&*lab.world, scenario));
        Self {
            scenario,
            seed,
            lab,
            cluster,
            faults: Faults::default(),
            watch: Watch::default(),
            core: CoreWatch::default(),
            disks: DiskWatch::default(),
            auditor,
            observers,
            workload,
            progress,
            prompt: None,
            stop: Arc::default(),
            outcome,
            chance: seed.stream("story", 0),
            taken: BTreeMap::new(),
            restarts: Vec::new(),
            due: Vec::new(),
            goals: Vec::new(),
            moments: Moments::default(),
            experiments: chaos::Experiments::of(scenario),
            at_step: None,
            final_tree: None,
            recovery: recovery::Recovery::default(),
            waits: stuck::Waits::default(),
            healed: None,
            recorded: false,
            phase: None,
            told: SimTime::ZERO,
            variables: Arc::default(),
            starts: shell::Starts::default(),
            registered: Registered::default(),
            second: (SimTime::ZERO, 0),
        }
    }

    /// Takes its steps from `prompt`, if there is one.
    pub fn with_prompt(self, prompt: Option<&'a mut dyn Prompt>) -> Self {
        Self { prompt, ..self }
    }

    fn now(&self) -> SimTime {
        self.lab.now()
    }

    fn enter(&mut self, phase: Phase) {
        self.leave();
        let now = self.now();
        self.phase = Some((phase, now));
        self.lab.world.record(None, Kind::Harness { what: "phase", text: phase.to_string() });
        self.progress.on_phase(now, phase);
    }

    fn leave(&mut self) {
        if let Some((phase, from)) = self.phase.take() {
            self.outcome.phases.push(PhaseTime { phase, from, until: self.now() });
            self.look_at_disks();
        }
    }

    /// Lets time pass until `until`.
    fn advance(&mut self, until: SimTime) -> Result<(), End> {
        while self.now() < until && !self.moments.came() {
            let slice = (self.now() + SLICE).min(until);
            let due = self.faults.next_due().into_iter().chain(self.restarts.iter().map(|(at, _)| *at)).min();
            let next = due.map_or(slice, |due| slice.min(due.max(self.now())));
            self.look_out();
            self.slice(next)?;
            self.look();
            self.strike_now();
        }
        Ok(())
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

    fn slice(&mut self, until: SimTime) -> Result<(), End> {
        if self.stop.load(Ordering::Relaxed) {
            return Err(End::Stopped);
        }
        let limits = &self.scenario.spec.limits;
        if until.elapsed() > limits.time.0 {
            return Err(End::OverBudget(format!("simulated time of {}", limits.time)));
        }
        match self.lab.world.run_until(until) {
            Stop::Reached => self.pace(),
            Stop::Came(which) => {
                self.moments.comes(which);
                Ok(())
            }
            Stop::Idle if self.more_to_come() || self.workload.open() == 0 => Ok(()),
            Stop::Idle => Err(End::Deadlock(self.lab.world.pending().iter().map(ToString::to_string).collect())),
            Stop::Events => Err(End::OverBudget(format!("{} events", limits.events))),
            Stop::TraceBytes => Err(End::OverBudget(format!("a trace of {} bytes", limits.trace))),
            Stop::Livelock => {
                Err(End::OverBudget(format!("{} turns without time moving on", limits.events_per_second)))
            }
        }
    }

    /// Whether the harness itself will set something going: a world of frozen and dark hosts waits for the heal.
    fn more_to_come(&self) -> bool {
        self.healed.is_none() || !self.restarts.is_empty() || self.faults.next_due().is_some()
    }

    /// Whether the last second had no more events than one may have.
    fn pace(&mut self) -> Result<(), End> {
        let (now, events) = (self.now(), self.lab.world.events());
        let (from, before) = self.second;
        if now.since(from) < SHORT {
            return Ok(());
        }
        self.second = (now, events);
        // The last slice may reach beyond the second.
        let most = self.scenario.spec.limits.events_per_second.saturating_mul(now.since(from).as_secs() + 1);
        if events - before <= most {
            return Ok(());
        }
        Err(End::OverBudget(format!("{} events in a simulated second", events - before)))
    }

    /// Takes back what is due, starts what is to be started, and looks at everything.
    fn look(&mut self) {
        let now = self.now();
        self.faults.start_clocks(&self.lab, now);
        self.cluster.serve(&self.lab);
        let ended = self.cluster.notice_exits(&self.lab);
        for &index in &ended {
            let member = &mut self.cluster.members[index];
            member.quit = !member.disk.is_some_and(|disk| self.faults.on_disk(disk));
        }
        for (fault, hosts) in self.faults.expire(&self.lab, &mut self.cluster, now) {
            self.note_fault(&fault, &hosts, FaultNews::Ends);
        }
        for index in ended {
            let text = format!("{} ended by itself", self.cluster.members[index].plan.name);
            self.lab.world.record(None, Kind::Harness { what: "exit", text });
            self.restarts.push((now + RESTART_AFTER, index));
        }
        let (due, later) = std::mem::take(&mut self.restarts).into_iter().partition(|(at, _)| *at <= now);
        self.restarts = later;
        let due: Vec<_> = due;
        for (_, index) in due {
            // A kubelet without power starts nothing.
            if self.cluster.members[index].life == Life::Stopped {
                self.cluster.start(&self.lab, index);
            }
        }
        if self.recorded {
            return;
        }
        if self.cluster.kubernetes.as_mut().is_some_and(Kubernetes::give_up_drains) {
            self.outcome.notes.push(DRAIN_HELD_UP.into());
        }
        // First, so that a drain explains only the pods that it evicts.
        self.follow_pods(None);
        if self.cluster.kubernetes.as_mut().is_some_and(|kubernetes| kubernetes.retry_drains(now)) {
            self.follow_pods(Some(&Cause::fault(Fault::Drain(Pause { target: Target::Nodes.into(), lasting: None }))));
        }
        if self.healed.is_none() {
            self.follow_experiments();
        }
        self.gather_evidence();
        self.keep_clients_up();
        self.observe();
        self.follow_blocks();
        if self.going_down() {
            self.core.form_anew();
        } else if self.core.look(&self.cluster, &self.faults, now) {
            // Whoever led all the time leads now too, and is told of again.
            self.watch.look_afresh();
        }
        if let Some(failover) = self.watch.look(&self.cluster, now) {
            let name = failover.new_leader.as_deref().unwrap_or_default();
            let text = format!("{name} leads after {}", failover.fault);
            self.lab.world.record(None, Kind::Harness { what: "failover", text });
            self.progress.on_failover(now, &failover);
        }
        self.follow_tolerance();
        // Without writers, the first change after the heal is the harness's own, and says nothing about a failover.
        let asked = self.healed.is_none() || self.scenario.spec.workload.writes();
        for failover in self.watch.note_service(self.workload.recorder().last_ack().filter(|_| asked)) {
            self.progress.on_failover(now, &failover);
        }
        let cut_off = self.faults.cut_anyone().then_some(|index| self.faults.cut_off(index));
        if let Some(roles) = self.watch.changed_roles(&self.cluster, cut_off) {
            self.progress.on_roles(now, roles);
        }
        if now.since(self.told) >= SHORT {
            self.told = now;
            self.follow_leaderless();
            let load = Load {
                acked: self.workload.recorder().acked(),
                open: self.workload.open(),
                events: self.lab.world.events(),
            };
            self.progress.on_time(now, load);
            if let Some(kubernetes) = &self.cluster.kubernetes {
                self.progress.on_objects(now, &|| kubernetes.show());
                self.progress.on_pending(now, &|| kubernetes.pending_pods());
            }
        }
    }

    fn inject(&mut self, fault: &Fault) {
        if let Some(why) = lacking(&*self.lab.world, fault) {
            let text = format!("{fault} skipped: {why}");
            self.lab.world.record(None, Kind::Harness { what: "fault", text });
            self.faults.skip(fault, self.now(), why);
            return;
        }
        let before = self.before_fault(fault);
        let aim = Aim { leader: self.watch.last_leader(), chance: &mut self.chance };
        let leader = self.watch.last_leader();
        let members = self.faults.inject(&self.lab, &mut self.cluster, fault, aim);
        self.after_fault(fault, &members, before);
        if matches!(fault, Fault::BitRot(_)) {
            self.look_at_disks();
        }
        if matches!(fault, Fault::Overwrite(_)) {
            self.workload.look_at_stores(&self.lab, &self.cluster, self.now());
        }
        let hosts = self.cluster.names(&members);
        let news = if fault.is_remedy() { FaultNews::Remedies } else { FaultNews::Begins };
        self.note_fault(&fault.to_string(), &hosts, news);
        if !fault.is_remedy() && leader.is_some_and(|leader| members.contains(&leader)) && fault.ends_leadership() {
            self.watch.leader_hit(&self.cluster, &fault.to_string(), self.now());
        }
    }

    fn note_fault(&mut self, fault: &str, hosts: &[String], news: FaultNews) {
        let text = news.line(fault, hosts);
        self.lab.world.record(None, Kind::Harness { what: "fault", text });
        self.progress.on_fault(self.now(), fault, hosts, news);
    }
}
