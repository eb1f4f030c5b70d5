//! What happened in a run and when, in plain sentences, for the summary on a terminal and for the HTML timeline.
//!
//! A [`Chronicle`] listens to the run, so every sentence follows from something that was seen, and none from the scenario's text.

mod commands;
mod faults;
mod leader;
mod pods;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::faults::FaultLog;
pub use self::faults::is_instant;
pub(crate) use self::faults::is_volume_step;
use self::leader::LeaderLog;
use self::pods::PodLog;
use crate::base::SimTime;
use crate::harness::inject::ledger::Cause;
use crate::outcome::placement::Placement;
use crate::outcome::progress::{FaultNews, HostState, Load, ProcessState, Progress};
use crate::outcome::{Failover, Outcome, Phase, Screen};
use crate::scenario::Step;

/// Events of one kind within this time share a sentence.
const TOGETHER: Duration = Duration::from_secs(2);
/// A sentence lists so many names, and counts the others.
const NAMED: usize = 4;

/// Something that happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    pub at: SimTime,
    pub weight: Weight,
    /// The hosts, nodes or pods that it happened to. The timeline has a lane of that name for most of them.
    pub subjects: Vec<String>,
    wording: Wording,
    /// A few words for those lanes; empty if the lanes show the event already.
    pub label: String,
}

/// How much an event explains. A full screen leaves out the lightest events first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    Detail,
    Effect,
    Cause,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Wording {
    Whole(String),
    /// The sentence for one subject, and that for several. `{}` stands for their names.
    OfSubjects(String, String),
}

impl Event {
    fn new(at: SimTime, weight: Weight, sentence: String) -> Self {
        Self { at, weight, subjects: Vec::new(), wording: Wording::Whole(sentence), label: String::new() }
    }

    /// An event that can share its sentence with others of its kind.
    fn of(at: SimTime, weight: Weight, subjects: &[String], one: &str, several: &str) -> Self {
        let wording = Wording::OfSubjects(one.into(), several.into());
        Self { at, weight, subjects: subjects.to_vec(), wording, label: String::new() }
    }

    fn labelled(self, label: &str) -> Self {
        Self { label: label.into(), ..self }
    }

    pub(crate) fn sentence(&self) -> String {
        match &self.wording {
            Wording::Whole(sentence) => sentence.clone(),
            Wording::OfSubjects(one, several) => {
                let sentence = if self.subjects.len() == 1 { one } else { several };
                sentence.replacen("{}", &names(&self.subjects), 1)
            }
        }
    }

    fn can_join(&self, earlier: &Self) -> bool {
        matches!(self.wording, Wording::OfSubjects(..))
            && self.wording == earlier.wording
            && self.at.since(earlier.at) <= TOGETHER
            && !self.subjects.iter().any(|subject| earlier.subjects.contains(subject))
    }
}

/// `a, b and c`, or `a, b, c and 5 more`.
pub(super) fn names(all: &[String]) -> String {
    match all {
        [] => String::new(),
        [one] => one.clone(),
        _ if all.len() > NAMED => format!("{} and {} more", all[..NAMED - 1].join(", "), all.len() - (NAMED - 1)),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// Listens to a run.
#[derive(Debug, Default)]
pub struct Chronicle {
    events: Vec<Event>,
    faults: FaultLog,
    leader: LeaderLog,
    pods: PodLog,
    hosts: Vec<HostState>,
    /// The hosts whose process has run at some time.
    started: BTreeSet<String>,
    /// The most processes that ran at once, by role.
    most_running: BTreeMap<&'static str, usize>,
    /// The cluster has formed, and the scenario's steps have begun.
    has_booted: bool,
    /// The files that the final scan has found and could not read.
    pub unreadable: usize,
}

impl Chronicle {
    /// All events in the order of time.
    pub fn events(&self, outcome: &Outcome) -> Vec<Event> {
        let mut all = self.faults.events(&outcome.faults);
        all.extend(self.events.iter().cloned());
        all.extend(self.pods.events(outcome.ended));
        if !self.pods.is_taken_down() {
            all.extend(self.leader.vacancy());
        }
        all.sort_by_key(|event| event.at);

        let mut joined: Vec<Event> = Vec::new();
        for event in all {
            match joined.iter_mut().rfind(|earlier| event.can_join(earlier)) {
                Some(earlier) => earlier.subjects.extend(event.subjects),
                None => joined.push(event),
            }
        }
        joined
    }

    /// The most processes of a role that ran at once: `master`, `worker` or `fuse`.
    pub(crate) fn most_running(&self, role: &str) -> usize {
        self.most_running.get(role).copied().unwrap_or(0)
    }

    /// Whether the process of a host has run at some time.
    pub(crate) fn has_started(&self, host: &str) -> bool {
        self.started.contains(host)
    }

    /// Whether there was a time without a leader, and no client called a master in it.
    pub(crate) fn missed_the_outage(&self) -> bool {
        self.leader.most_waiting_calls == Some(0)
    }

    /// The pods that mounted the dataset.
    pub fn applications(&self) -> &[String] {
        &self.pods.applications
    }

    /// Each time that a pod came to a node: when, which pod, and which node.
    pub(crate) fn arrivals(&self) -> &[(SimTime, String, String)] {
        &self.pods.arrivals
    }

    fn count_processes(&mut self, hosts: &[HostState]) {
        let mut running: BTreeMap<&'static str, usize> = BTreeMap::new();
        for host in hosts.iter().filter(|host| host.process != ProcessState::Down) {
            *running.entry(if is_master(host) { "master" } else { host.role }).or_default() += 1;
        }

        for (role, count) in running {
            let most = self.most_running.entry(role).or_default();
            *most = count.max(*most);
        }
    }
}

const fn is_master(host: &HostState) -> bool {
    host.term.is_some()
}

impl Progress for Chronicle {
    fn on_phase(&mut self, at: SimTime, phase: Phase) {
        self.has_booted |= phase != Phase::Boot;
        if phase == Phase::Heal {
            self.faults.heal_all(at);
        }
    }

    fn on_step(&mut self, _: SimTime, _: usize, _: usize, step: &Step) {
        self.faults.step_begins(step);
    }

    fn on_fault(&mut self, at: SimTime, fault: &Cause, hosts: &[String], news: FaultNews) {
        self.faults.note(at, fault, hosts, news, self.leader.current());
    }

    fn on_roles(&mut self, at: SimTime, hosts: &[HostState]) {
        self.count_processes(hosts);

        for host in hosts.iter().filter(|host| host.process != ProcessState::Down) {
            let was_down = self.hosts.iter().any(|old| old.name == host.name && old.process == ProcessState::Down);
            let is_first_start = self.started.insert(host.name.clone());
            if !was_down || is_first_start {
                continue;
            }

            let was_stopped = self.faults.runs_again(&host.name);
            if was_stopped || is_master(host) {
                let subjects = std::slice::from_ref(&host.name);
                self.events.push(Event::of(at, Weight::Detail, subjects, "{} starts again", "{} start again"));
            }
        }
        self.hosts = hosts.to_vec();
    }

    fn on_failover(&mut self, _: SimTime, failover: &Failover) {
        self.leader.note_failover(failover);
    }

    fn on_screen(&mut self, screen: &Screen) {
        self.events.extend(commands::event(screen));
    }

    fn on_service(&mut self, at: SimTime, leader: Option<(&str, u64)>, last_ack: Option<SimTime>) {
        self.events.extend(self.leader.note_leader(at, leader));
        self.events.extend(self.leader.note_ack(last_ack));
    }

    fn on_time(&mut self, _: SimTime, load: Load) {
        if !self.pods.is_taken_down() {
            self.leader.note_open_calls(load.open);
        }
    }

    fn on_final_scan(&mut self, unreadable: usize) {
        self.unreadable = unreadable;
    }

    fn on_placement(&mut self, at: SimTime, placement: &dyn Fn() -> Placement) {
        self.pods.note(at, placement(), self.has_booted);
    }
}
