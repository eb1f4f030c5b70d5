//! Tells a probe what the trace of a run does not show: plan time, the cluster's abstract state, faults and markers.

use std::time::Duration;

use stormglass_planted::points;

use crate::base::SimTime;
use crate::harness::inject::ledger::Cause;
use crate::harness::search::probe::Probe;
use crate::outcome::Phase;
use crate::outcome::progress::{FaultNews, HostState, Load, ProcessState, Progress};
use crate::scenario::Step;

pub(crate) struct Probing(pub Probe);

impl Progress for Probing {
    fn on_phase(&mut self, at: SimTime, phase: Phase) {
        match phase {
            Phase::Safety => self.0.wait(at, Duration::ZERO),
            Phase::Heal => self.0.calm(at),
            // The final checks do things of their own.
            Phase::Settle => self.0.stop(),
            Phase::Boot | Phase::Converge | Phase::Serve => {}
        }
    }

    fn on_step(&mut self, at: SimTime, index: usize, count: usize, step: &Step) {
        if let Step::Wait(span) = step {
            self.0.wait(at, span.0);
            if index + 1 == count {
                self.0.calm(at + span.0);
            }
        }
    }

    fn on_fault(&mut self, at: SimTime, fault: &Cause, _: &[String], news: FaultNews) {
        if news == FaultNews::Begins {
            self.0.fault(at, &fault.kind);
        }
    }

    /// The state is which kinds of master there are: role, whether it is up, and whether its term is the latest. More detail would make nearly
    /// every run look new.
    fn on_roles(&mut self, at: SimTime, hosts: &[HostState]) {
        let latest = hosts.iter().filter_map(|host| host.term).max();
        let word = |host: &HostState| match host.process {
            ProcessState::Down => "down".to_owned(),
            process => format!("{} {process:?} {}", host.role, host.term == latest),
        };
        let words: std::collections::BTreeSet<String> =
            hosts.iter().filter(|host| host.term.is_some()).map(word).collect();
        self.0.state(at, words);
    }

    fn on_time(&mut self, at: SimTime, _: Load) {
        points::passed().0.iter().for_each(|(name, count)| self.0.marker(at, name, *count));
    }
}
