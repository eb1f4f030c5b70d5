//! The simulated cache as the runner's system: time in slices, and everything that is looked at in between.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::audit::{Auditor, Logs};
use super::derived::Derived;
use super::disks::DiskWatch;
use super::load::Workload;
use super::observers::Observers;
use super::prompt::Prompt;
use super::restore::Requests;
use super::shortfall::Shortfall;
use super::unfinished::Unfinished;
use super::{End, Runner, SLICE, System, chaos, panics, recovery, shell, stuck, twin};
use crate::base::{ProcessId, Seed, SimTime};
use crate::deployment::cluster::{Life, build};
use crate::deployment::kubernetes::{DRAIN_HELD_UP, Kubernetes};
use crate::faults::{lacking, left_out};
use crate::harness::inject;
use crate::oracle::Reason;
use crate::oracle::deadlines::SHORT;
use crate::oracle::fault_ledger::Cause;
use crate::oracle::observer::Registered;
use crate::outcome::progress::{Load, Progress};
use crate::scenario::fault::{self, Pause};
use crate::scenario::{Fault, Moment, Role, Run, Scenario, Target};
use crate::trace::Kind;
use crate::workload::Recorder;
use crate::world::engine::Stop;
use crate::world::lab::Lab;

/// A program that ended by itself is started again after this long: a kubelet's first back-off.
const RESTART_AFTER: Duration = Duration::from_secs(10);

pub(crate) struct Simulated<'a> {
    pub(super) lab: Lab,
    pub(super) disks: DiskWatch,
    pub(super) observers: Observers,
    pub(super) registered: Registered,
    pub(super) auditor: Auditor,
    pub(super) workload: Workload,
    /// Asked for steps in place of the scenario's own.
    pub(super) prompt: Option<&'a mut dyn Prompt>,
    /// With this time, the scenario's own steps run until then, and only then is the prompt asked.
    pub(super) pause: Option<SimTime>,
    /// It gets what the clients did and left, for the comparison with a twin.
    pub(super) ending: Option<&'a mut Option<twin::Ending>>,
    /// Set from outside to end a step that was asked for.
    pub(super) stop: Arc<AtomicBool>,
    /// Programs to be started again: when, which.
    pub(super) restarts: Vec<(SimTime, usize)>,
    pub(super) experiments: chaos::Experiments,
    pub(super) recovery: recovery::Recovery,
    pub(super) shortfall: Shortfall,
    /// How many workers it takes to write a file.
    pub(super) needed_workers: usize,
    /// Since when fewer of them run.
    pub(super) lacks_workers_since: Option<SimTime>,
    pub(super) waits: stuck::Waits,
    pub(super) unfinished: Unfinished,
    /// The oracles have their evidence: what follows is no longer observed.
    pub(super) recorded: bool,
    /// Hosts whose programs are to be started.
    pub(super) starts: shell::Starts,
    pub(super) requests: Requests,
    pub(super) told: SimTime,
    pub(super) cache_goes: Derived<bool>,
    /// How many events there had been at the last look.
    events_seen: u64,
    /// When the second that is counted began, and how many events there were then.
    second: (SimTime, u64),
}

impl System for Simulated<'_> {
    type Probe = ProcessId;

    fn now(&self) -> SimTime {
        self.lab.now()
    }

    fn recorder(&self) -> &Recorder {
        self.workload.recorder()
    }

    fn lab(&self) -> Option<&Lab> {
        Some(&self.lab)
    }

    fn boot(runner: &mut Runner<'_, Self>) -> Result<(), End> {
        runner.boot().map_err(|end| match runner.system.prompt.take_if(|_| runner.system.pause.is_none()) {
            Some(prompt) => runner.look_around(prompt, end),
            None => end,
        })
    }

    fn under_load(runner: &mut Runner<'_, Self>) -> Result<(), End> {
        runner.system.workload.start();
        runner.keep_clients_up();
        if runner.system.workload.turns().is_prescribed() {
            return runner.repeat_steps();
        }

        match runner.system.prompt.take_if(|_| runner.system.pause.is_none()) {
            Some(prompt) => runner.prompted(prompt),
            None => runner.steps(),
        }
    }

    fn heal_and_recover(runner: &mut Runner<'_, Self>) -> Result<(), End> {
        runner.heal_and_recover()
    }

    fn advance(runner: &mut Runner<'_, Self>, until: SimTime) -> Result<(), End> {
        runner.run_slices(until)
    }

    fn strike(runner: &mut Runner<'_, Self>, fault: &Fault) {
        runner.strike(fault, runner.chance.clone());
    }

    fn await_moment(runner: &mut Runner<'_, Self>, moment: &Moment) -> Result<(), End> {
        runner.await_moment(moment)
    }

    fn command(runner: &mut Runner<'_, Self>, run: &Run) -> Result<(), End> {
        runner.system.workload.pacer().burst();
        runner.type_command(run)
    }

    /// On a host that is well, if there is one.
    fn probe(runner: &Runner<'_, Self>) -> Option<ProcessId> {
        let Runner { system, cluster, faults, .. } = runner;
        let well = |i: &usize| cluster.members[*i].life == Life::Up && !faults.cut_off(*i);
        let hosts = || cluster.of(Role::Fuse).chain(cluster.of(Role::Master));
        let from = hosts().find(well).or_else(|| hosts().next())?;
        system.workload.probe(&system.lab, cluster, cluster.members[from].host)
    }

    fn end_probe(&self, probe: ProcessId) {
        self.lab.world.kill(probe);
    }

    fn lead_up_to_fault(runner: &mut Runner<'_, Self>) -> Result<(), End> {
        let pacer = runner.system.workload.pacer();
        let Some(lead) = pacer.lead(&mut runner.chance.clone()) else { return Ok(()) };

        pacer.burst();
        runner.run_slices(runner.now() + lead)
    }

    fn while_typing(runner: &mut Runner<'_, Self>) {
        runner.start_what_was_typed();
    }

    fn left_phase(runner: &mut Runner<'_, Self>) {
        runner.look_at_disks();
    }

    /// Most events come only under load.
    fn seeks_moment(&self) {
        self.workload.pacer().burst();
    }

    fn stop_with(&mut self, stop: Arc<AtomicBool>) {
        self.stop = stop;
    }

    fn missed_step(&mut self) {
        self.auditor.skip("M2", Reason::StepMissed);
    }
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
        let (engine, notes) = (lab.world.kind(), left_out(&*lab.world, scenario));
        let system = Simulated {
            lab,
            disks: DiskWatch::default(),
            observers,
            registered: Registered::default(),
            auditor,
            workload,
            prompt: None,
            pause: None,
            ending: None,
            stop: Arc::default(),
            restarts: Vec::new(),
            experiments: chaos::Experiments::of(scenario),
            recovery: recovery::Recovery::default(),
            shortfall: Shortfall::default(),
            needed_workers: super::workerless::needed_workers(scenario),
            lacks_workers_since: None,
            waits: stuck::Waits::default(),
            unfinished: Unfinished::default(),
            recorded: false,
            starts: shell::Starts::default(),
            requests: Requests::default(),
            told: SimTime::ZERO,
            cache_goes: Derived::default(),
            events_seen: 0,
            second: (SimTime::ZERO, 0),
        };
        let mut runner = Self::of(system, cluster, scenario, seed, progress);
        runner.outcome.engine = engine;
        runner.outcome.notes.extend(notes);
        runner
    }
}

impl Runner<'_, Simulated<'_>> {
    fn run_slices(&mut self, until: SimTime) -> Result<(), End> {
        while self.now() < until && !self.moments.came() {
            let slice = (self.now() + SLICE).min(until);
            self.look_out();

            let restarts = self.system.restarts.iter().map(|(at, _)| *at);
            let due = self.faults.next_due().into_iter().chain(restarts).chain(self.moments.next_due()).min();
            let next = due.map_or(slice, |due| slice.min(due.max(self.now())));
            self.slice(next)?;
            self.look();
            self.strike_now();
        }
        Ok(())
    }

    pub(super) fn slice(&mut self, until: SimTime) -> Result<(), End> {
        if self.system.stop.load(Ordering::Relaxed) || self.system.pause.is_some_and(|at| self.now() >= at) {
            return Err(End::Stopped);
        }
        let until = self.system.pause.map_or(until, |at| until.min(at));
        let limits = &self.scenario.spec.limits;
        if until.elapsed() > limits.time.0 {
            return Err(End::OverBudget(format!("simulated time of {}", limits.time)));
        }
        match self.system.lab.world.run_until(until) {
            Stop::Reached => self.pace(),
            Stop::Came(which) => {
                if !self.moments.comes(which, || self.system.lab.world.recent()) {
                    self.look_out();
                }
                Ok(())
            }
            Stop::Idle if self.more_to_come() || self.system.workload.open() == 0 => Ok(()),
            Stop::Idle => Err(End::Deadlock(self.system.lab.world.pending().iter().map(ToString::to_string).collect())),
            Stop::Events => Err(End::OverBudget(format!("{} events", limits.events))),
            Stop::TraceBytes => Err(End::OverBudget(format!("a trace of {} bytes", limits.trace))),
            Stop::Livelock => {
                Err(End::OverBudget(format!("{} turns without time moving on", limits.events_per_second)))
            }
        }
    }

    /// Whether the harness itself will set something going: a world of frozen and dark hosts waits for the heal.
    fn more_to_come(&self) -> bool {
        self.healed.is_none() || !self.system.restarts.is_empty() || self.faults.next_due().is_some()
    }

    /// Whether the last second had no more events than one may have.
    fn pace(&mut self) -> Result<(), End> {
        let (now, events) = (self.now(), self.system.lab.world.events());
        let (from, before) = self.system.second;
        if now.since(from) < SHORT {
            return Ok(());
        }
        self.system.second = (now, events);
        // The last slice may reach beyond the second.
        let most = self.scenario.spec.limits.events_per_second.saturating_mul(now.since(from).as_secs() + 1);
        if events - before <= most {
            return Ok(());
        }
        Err(End::OverBudget(format!("{} events in a simulated second", events - before)))
    }

    /// Takes back what is due, starts what is to be started, and looks at everything.
    pub(super) fn look(&mut self) {
        let now = self.now();
        self.faults.injector.start_clocks(&self.system.lab, &mut self.faults.ledger, now);
        self.cluster.serve(&self.system.lab);
        let ended = self.cluster.notice_exits(&self.system.lab);
        for &index in &ended {
            let member = &mut self.cluster.members[index];
            let disk_fails = member.disk.is_some_and(|disk| self.faults.on_disk(disk));
            member.quit =
                !disk_fails && !self.faults.ledger.thaws_after_disk_fault(&member.plan.name, member.host, now);
        }
        let expired = self.faults.expire(&self.system.lab, &mut self.cluster, now);
        self.note_ended(&expired);
        if !expired.is_empty() {
            self.system.workload.pacer().burst();
        }
        for index in ended {
            let text = format!("{} ended by itself", self.cluster.members[index].plan.name);
            self.system.lab.world.record(None, Kind::Harness { what: "exit", text });
            self.system.restarts.push((now + RESTART_AFTER, index));
        }
        let (due, later) = std::mem::take(&mut self.system.restarts).into_iter().partition(|(at, _)| *at <= now);
        self.system.restarts = later;
        let due: Vec<_> = due;
        for (_, index) in due {
            // A kubelet without power starts nothing.
            if self.cluster.members[index].life == Life::Stopped {
                self.cluster.start(&self.system.lab, index);
            }
        }
        if self.system.recorded {
            return;
        }
        if self.cluster.kubernetes.as_mut().is_some_and(Kubernetes::give_up_drains) {
            self.outcome.notes.push(DRAIN_HELD_UP.into());
        }
        if let Some(kubernetes) = &mut self.cluster.kubernetes {
            kubernetes.note_tolerated_taints(&mut self.outcome.notes);
        }
        // First, so that a drain explains only the pods that it evicts.
        self.follow_pods(None);
        if self.cluster.kubernetes.as_mut().is_some_and(|kubernetes| kubernetes.retry_drains(now)) {
            self.follow_pods(Some(&Cause::from(&Fault::Drain(Pause { target: Target::Nodes.into(), lasting: None }))));
        }
        if self.healed.is_none() {
            self.follow_experiments();
        }

        // Masters and clients change only in a turn of a task or by a fault, and about half of all slices have neither.
        let events = self.system.lab.world.events();
        let has_changed = std::mem::replace(&mut self.system.events_seen, events) != events;
        if has_changed {
            self.follow_journals();
        }
        self.gather_evidence();
        self.keep_clients_up();
        self.observe();
        self.follow_blocks();
        let takeovers = self.watch.takeovers.len();
        self.follow_leader(now, self.going_down());
        if self.watch.takeovers.len() > takeovers {
            self.system.workload.pacer().burst();
        }
        self.follow_tolerance();
        if has_changed {
            self.follow_service(now);
        }

        if now.since(self.system.told) >= SHORT {
            self.system.told = now;
            self.follow_shortfall();
            self.follow_workers();
            self.follow_leaderless();
            self.follow_obstacles();
            self.unmount_dead_twins();
            self.repair_release();
            let load = Load {
                acked: self.system.workload.recorder().acked(),
                open: self.system.workload.open(),
                events: self.system.lab.world.events(),
            };
            self.progress.on_time(now, load);
            if let Some(kubernetes) = &self.cluster.kubernetes {
                self.progress.on_objects(now, &|| kubernetes.show());
                self.progress.on_pending(now, &|| kubernetes.pending_pods());
            }
        }
    }

    pub(super) fn inject(&mut self, fault: &Fault) {
        if let Some(why) = lacking(&*self.system.lab.world, fault) {
            return self.leave_out(fault, why);
        }
        let aim = self.faults.aim(&self.cluster, fault, self.watch.last_leader(), &mut self.chance);
        if let Some(why) = self.faults.refusal(&self.cluster, fault, &aim.members) {
            return self.leave_out(fault, why.into());
        }

        // No disk is replaced under a process, so the processes on the volumes end first. The kubelet restarts them.
        if let Fault::RestoreVolumes(image) = fault {
            let members = self.faults.running_holders(&self.cluster, &image.name, &aim.members);
            if !members.is_empty() {
                let kill = Fault::Kill(fault::Stop { target: image.target.clone(), restart_after: None });
                let holders = inject::Aim { cause: Cause::from(&kill), blocks: kill.blocks(), members, ..aim.clone() };
                self.inject_at(&kill, &holders);
            }
        }
        self.inject_at(fault, &aim);
    }

    fn inject_at(&mut self, fault: &Fault, aim: &inject::Aim) {
        let before = self.before_fault(fault);
        if let Some(warning) = crate::faults::warning(&self.cluster, fault, &aim.members)
            && !self.outcome.notes.iter().any(|note| note == warning)
        {
            // A terminal shows only the first notes.
            self.outcome.notes.insert(0, warning.into());
        }

        self.faults.inject_at(&self.system.lab, &mut self.cluster, (fault, aim), &mut self.chance);
        self.after_fault(fault, &aim.members, before);
        if matches!(fault, Fault::BitRot(_)) {
            self.look_at_disks();
        }
        if matches!(fault, Fault::Overwrite(_)) {
            self.system.workload.look_at_stores(&self.system.lab, &self.cluster, self.now());
        }
        self.note_injected(fault, &aim.members);
        self.system.workload.pacer().strike();
    }

    fn leave_out(&mut self, fault: &Fault, why: String) {
        let text = format!("{fault} skipped: {why}");
        self.system.lab.world.record(None, Kind::Harness { what: "fault", text });
        self.faults.leave_out(fault, self.now(), why);
    }
}
