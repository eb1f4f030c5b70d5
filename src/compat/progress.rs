//! The released [`Progress`], whose steps are the released ones.

use super::step::Step;
use crate::base::SimTime;
use crate::cache::outcome::progress::{self as own, FaultNews, HostState, Load, Silent};
use crate::cache::outcome::{Failover, Phase, Screen};
use crate::cache::report::page::Film;
use crate::cache::scenario::Step as OwnStep;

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
    fn on_fault(&mut self, at: SimTime, fault: &str, hosts: &[String], news: FaultNews) {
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

    /// Simulated time passed; called at least once per simulated second.
    fn on_time(&mut self, at: SimTime, load: Load) {
        let _ = (at, load);
    }
}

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

    fn on_fault(&mut self, at: SimTime, fault: &str, hosts: &[String], news: FaultNews) {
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

    fn on_time(&mut self, at: SimTime, load: Load) {
        self.0.on_time(at, load);
        self.1.on_time(at, load);
    }
}

impl Progress for Film {
    fn on_phase(&mut self, at: SimTime, phase: Phase) {
        own::Progress::on_phase(self, at, phase);
    }

    fn on_step(&mut self, at: SimTime, index: usize, count: usize, step: &Step) {
        own::Progress::on_step(self, at, index, count, &step.clone().into());
    }

    fn on_fault(&mut self, at: SimTime, fault: &str, hosts: &[String], news: FaultNews) {
        own::Progress::on_fault(self, at, fault, hosts, news);
    }

    fn on_roles(&mut self, at: SimTime, hosts: &[HostState]) {
        own::Progress::on_roles(self, at, hosts);
    }

    fn on_failover(&mut self, at: SimTime, failover: &Failover) {
        own::Progress::on_failover(self, at, failover);
    }

    fn on_screen(&mut self, screen: &Screen) {
        own::Progress::on_screen(self, screen);
    }

    fn on_objects(&mut self, at: SimTime, show: &dyn Fn() -> String) {
        own::Progress::on_objects(self, at, show);
    }

    fn on_pending(&mut self, at: SimTime, pods: &dyn Fn() -> Vec<(String, String)>) {
        own::Progress::on_pending(self, at, pods);
    }

    fn on_time(&mut self, at: SimTime, load: Load) {
        own::Progress::on_time(self, at, load);
    }
}

/// A released listener, as a run calls it.
pub(super) struct Listener<'a>(pub &'a mut dyn Progress);

impl own::Progress for Listener<'_> {
    fn on_phase(&mut self, at: SimTime, phase: Phase) {
        self.0.on_phase(at, phase);
    }

    fn on_step(&mut self, at: SimTime, index: usize, count: usize, step: &OwnStep) {
        self.0.on_step(at, index, count, &step.clone().into());
    }

    fn on_fault(&mut self, at: SimTime, fault: &str, hosts: &[String], news: FaultNews) {
        self.0.on_fault(at, fault, hosts, news);
    }

    fn on_roles(&mut self, at: SimTime, hosts: &[HostState]) {
        self.0.on_roles(at, hosts);
    }

    fn on_failover(&mut self, at: SimTime, failover: &Failover) {
        self.0.on_failover(at, failover);
    }

    fn on_screen(&mut self, screen: &Screen) {
        self.0.on_screen(screen);
    }

    fn on_objects(&mut self, at: SimTime, show: &dyn Fn() -> String) {
        self.0.on_objects(at, show);
    }

    fn on_pending(&mut self, at: SimTime, pods: &dyn Fn() -> Vec<(String, String)>) {
        self.0.on_pending(at, pods);
    }

    fn on_time(&mut self, at: SimTime, load: Load) {
        self.0.on_time(at, load);
    }
}
