//! Progress callbacks of a run.
//!
//! A listener cannot affect the simulation, so observing a run does not change it.

use crate::base::SimTime;
use crate::harness::inject::ledger::Cause;
use crate::outcome::placement::Placement;
use crate::outcome::{Failover, Phase, Screen};
use crate::scenario::Step;

/// Listens to a run. Every method has an empty default.
pub trait Progress {
    /// A phase begins.
    fn on_phase(&mut self, at: SimTime, phase: Phase) {
        let _ = (at, phase);
    }

    /// The `index`-th of `count` steps begins, from 0.
    fn on_step(&mut self, at: SimTime, index: usize, count: usize, step: &Step) {
        let _ = (at, index, count, step);
    }

    /// A fault is injected or healed on `hosts`, or expires there.
    fn on_fault(&mut self, at: SimTime, fault: &Cause, hosts: &[String], news: FaultNews) {
        let _ = (at, fault, hosts, news);
    }

    /// A host's state changed; all hosts are given.
    fn on_roles(&mut self, at: SimTime, hosts: &[HostState]) {
        let _ = (at, hosts);
    }

    /// A leader was replaced; once more when the new one has acknowledged a client's change.
    fn on_failover(&mut self, at: SimTime, failover: &Failover) {
        let _ = (at, failover);
    }

    /// A command has finished and printed its output.
    fn on_screen(&mut self, screen: &Screen) {
        let _ = screen;
    }

    /// Called once per simulated second on Kubernetes. `show` returns the output of `kubectl get` without ages; it is
    /// expensive, so call it only if needed.
    fn on_objects(&mut self, at: SimTime, show: &dyn Fn() -> String) {
        let _ = (at, show);
    }

    /// Once per simulated second on Kubernetes: `pods` gives the pods that wait for a node or a volume, each with the reason.
    fn on_pending(&mut self, at: SimTime, pods: &dyn Fn() -> Vec<(String, String)>) {
        let _ = (at, pods);
    }

    /// Something has happened: the leader with its term, if there is one, and when a change was last acknowledged.
    fn on_service(&mut self, at: SimTime, leader: Option<(&str, u64)>, last_ack: Option<SimTime>) {
        let _ = (at, leader, last_ack);
    }

    /// An object of Kubernetes has changed. `placement` is expensive, so call it only if needed.
    fn on_placement(&mut self, at: SimTime, placement: &dyn Fn() -> Placement) {
        let _ = (at, placement);
    }

    /// The final scan has ended, and could not read so many files.
    fn on_final_scan(&mut self, unreadable: usize) {
        let _ = unreadable;
    }

    /// Simulated time passed; called at least once per simulated second.
    fn on_time(&mut self, at: SimTime, load: Load) {
        let _ = (at, load);
    }
}

/// A change in a fault's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultNews {
    /// The fault was injected.
    Begins,
    /// The fault expired.
    Ends,
    /// A healing step ended the faults on these hosts.
    Remedies,
}

impl FaultNews {
    /// As a line of a log: `kill leader on master-0`.
    pub fn line(self, fault: &str, hosts: &[String]) -> String {
        let ends = if self == Self::Ends { " ends" } else { "" };
        format!("{fault}{ends} on {}", hosts.join(", "))
    }
}

/// One host in a progress view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostState {
    /// Name.
    pub name: String,
    /// What it is right now: `leader`, `follower`, `candidate`, `worker`, `fuse`, `under-store`.
    pub role: &'static str,
    /// State of its process.
    pub process: ProcessState,
    /// Raft term, for masters.
    pub term: Option<u64>,
}

/// The state of a host's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProcessState {
    /// It runs.
    Up,
    /// It runs and cannot reach all of its peers.
    CutOff,
    /// It is paused.
    Frozen,
    /// It does not run.
    Down,
}

/// Work done so far.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Load {
    /// Operations that were acknowledged.
    pub acked: u64,
    /// Operations whose outcome is unknown or not there yet.
    pub open: u64,
    /// Simulation events.
    pub events: u64,
}

/// A listener that ignores all progress.
#[derive(Debug, Default, Clone, Copy)]
pub struct Silent;

impl Progress for Silent {}

/// Two listeners to one run.
pub struct Both<'a>(pub &'a mut dyn Progress, pub &'a mut dyn Progress);

impl Progress for Both<'_> {
    fn on_phase(&mut self, at: SimTime, phase: Phase) {
        self.0.on_phase(at, phase);
        self.1.on_phase(at, phase);
    }

    fn on_step(&mut self, at: SimTime, index: usize, count: usize, step: &Step) {
        self.0.on_step(at, index, count, step);
        self.1.on_step(at, index, count, step);
    }

    fn on_fault(&mut self, at: SimTime, fault: &Cause, hosts: &[String], news: FaultNews) {
        self.0.on_fault(at, fault, hosts, news);
        self.1.on_fault(at, fault, hosts, news);
    }

    fn on_roles(&mut self, at: SimTime, hosts: &[HostState]) {
        self.0.on_roles(at, hosts);
        self.1.on_roles(at, hosts);
    }

    fn on_failover(&mut self, at: SimTime, failover: &Failover) {
        self.0.on_failover(at, failover);
        self.1.on_failover(at, failover);
    }

    fn on_screen(&mut self, screen: &Screen) {
        self.0.on_screen(screen);
        self.1.on_screen(screen);
    }

    fn on_objects(&mut self, at: SimTime, show: &dyn Fn() -> String) {
        self.0.on_objects(at, show);
        self.1.on_objects(at, show);
    }

    fn on_pending(&mut self, at: SimTime, pods: &dyn Fn() -> Vec<(String, String)>) {
        self.0.on_pending(at, pods);
        self.1.on_pending(at, pods);
    }

    fn on_service(&mut self, at: SimTime, leader: Option<(&str, u64)>, last_ack: Option<SimTime>) {
        self.0.on_service(at, leader, last_ack);
        self.1.on_service(at, leader, last_ack);
    }

    fn on_placement(&mut self, at: SimTime, placement: &dyn Fn() -> Placement) {
        self.0.on_placement(at, placement);
        self.1.on_placement(at, placement);
    }

    fn on_final_scan(&mut self, unreadable: usize) {
        self.0.on_final_scan(unreadable);
        self.1.on_final_scan(unreadable);
    }

    fn on_time(&mut self, at: SimTime, load: Load) {
        self.0.on_time(at, load);
        self.1.on_time(at, load);
    }
}
