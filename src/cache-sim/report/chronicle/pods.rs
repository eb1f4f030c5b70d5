//! The events of Kubernetes, from the differences between one placement and the next: taints, cordons, deletions and moves.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Event, Weight};
use crate::base::SimTime;
use crate::outcome::placement::{DatasetState, NodeState, Placement, PodState, Purpose};

/// A pod that finds a node sooner has only waited for its claim, or for its predecessor to go.
const STUCK_AFTER: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(super) struct PodLog {
    events: Vec<Event>,
    last: Placement,
    /// The pods that were deleted from a node and have no successor yet.
    deleted: Vec<PodState>,
    /// By UID, the pods that the scheduler cannot place now.
    unplaced: BTreeMap<String, Event>,
    /// Pods wait for their dataset during the boot, so only the time after this one makes a pod stuck.
    end_of_boot: SimTime,
    /// The dataset was bound, and has not been deleted since.
    is_serving: bool,
    was_deleted: bool,
    pub applications: Vec<String>,
    pub arrivals: Vec<(SimTime, String, String)>,
}

impl PodLog {
    pub fn events(&self, ended: SimTime) -> Vec<Event> {
        let stuck = self.unplaced.values().filter(|event| self.is_stuck(event, ended));
        self.events.iter().chain(stuck).cloned().collect()
    }

    pub const fn is_taken_down(&self) -> bool {
        self.was_deleted && !self.is_serving
    }

    /// The changes of the boot are no events.
    pub fn note(&mut self, at: SimTime, now: Placement, has_booted: bool) {
        let before = std::mem::take(&mut self.last);
        let known_events = self.events.len();

        self.note_dataset(at, &now);
        for (name, phase) in now.operations.iter().filter(|operation| !before.operations.contains(operation)) {
            self.events.push(Event::new(at, Weight::Effect, format!("{name} is {phase}")));
        }
        for node in &now.nodes {
            if let Some(old) = before.nodes.iter().find(|old| old.name == node.name) {
                self.note_node(at, old, node);
            }
        }

        for old in before.pods.iter().filter(|old| !old.is_deleting) {
            if now.pods.iter().all(|pod| pod.uid != old.uid || pod.is_deleting) {
                self.note_deletion(at, old);
            }
        }
        for pod in now.pods.iter().filter(|pod| !pod.is_deleting) {
            let old = before.pods.iter().find(|old| old.uid == pod.uid);
            if pod.purpose == Purpose::Application && old.is_some_and(|old| old.restarts < pod.restarts) {
                let subjects = std::slice::from_ref(&pod.name);
                self.events.push(Event::of(at, Weight::Detail, subjects, "pod {} starts again", "pods {} start again"));
            }

            let had_a_node = old.is_some_and(|old| old.node.is_some());
            match (&pod.node, &pod.unschedulable) {
                (Some(node), _) if !had_a_node => self.note_arrival(at, pod, node),
                (None, Some(reason)) => self.note_refusal(at, pod, reason),
                _ => {}
            }
        }

        if !has_booted {
            self.events.truncate(known_events);
            self.end_of_boot = at;
        }
        self.last = now;
    }

    fn note_dataset(&mut self, at: SimTime, now: &Placement) {
        match now.dataset {
            DatasetState::Bound if !self.is_serving => {
                self.is_serving = true;
                let source = if now.restores_a_backup { ", with a backup to restore its metadata from" } else { "" };
                self.events.push(Event::new(at, Weight::Effect, format!("the dataset is bound{source}")));
            }
            DatasetState::Absent if self.is_serving => {
                self.is_serving = false;
                self.was_deleted = true;
                self.deleted.clear();
                self.events.push(Event::new(at, Weight::Effect, "the cache is deleted".into()));
            }
            _ => {}
        }
    }

    fn note_node(&mut self, at: SimTime, old: &NodeState, node: &NodeState) {
        let mut add = |weight, label: &str, one: &str, several: &str| {
            let subjects = std::slice::from_ref(&node.name);
            let event = Event::of(at, weight, subjects, &format!("{{}} {one}"), &format!("{{}} {several}"));
            self.events.push(event.labelled(label));
        };

        for taint in node.taints.iter().filter(|taint| !old.taints.contains(taint)) {
            let label = format!("tainted: {taint}");
            add(Weight::Cause, &label, &format!("is tainted with {taint}"), &format!("are tainted with {taint}"));
        }
        for taint in old.taints.iter().filter(|taint| !node.taints.contains(taint)) {
            add(Weight::Detail, "untainted", &format!("loses the taint {taint}"), &format!("lose the taint {taint}"));
        }

        match (old.is_cordoned, node.is_cordoned) {
            (false, true) => add(Weight::Cause, "cordoned", "is cordoned", "are cordoned"),
            (true, false) => add(Weight::Detail, "uncordoned", "is uncordoned", "are uncordoned"),
            _ => {}
        }
        match (old.is_ready, node.is_ready) {
            (true, false) => add(Weight::Detail, "NotReady", "is NotReady", "are NotReady"),
            (false, true) => add(Weight::Detail, "Ready", "is Ready again", "are Ready again"),
            _ => {}
        }
    }

    fn note_deletion(&mut self, at: SimTime, pod: &PodState) {
        self.end_refusal(at, pod);
        if self.is_taken_down() || pod.node.is_none() || pod.is_finished {
            return;
        }

        let weight = if pod.purpose == Purpose::Cache { Weight::Cause } else { Weight::Detail };
        let event = Event::of(at, weight, std::slice::from_ref(&pod.name), "pod {} is deleted", "pods {} are deleted");
        self.events.push(event.labelled("pod deleted"));
        self.deleted.push(pod.clone());
    }

    fn note_arrival(&mut self, at: SimTime, pod: &PodState, node: &str) {
        self.end_refusal(at, pod);
        self.arrivals.push((at, pod.name.clone(), node.to_owned()));
        if pod.purpose == Purpose::Application && !self.applications.contains(&pod.name) {
            self.applications.push(pod.name.clone());
        }

        let precedes =
            |old: &PodState| old.name == pod.name || old.replica_set.is_some() && old.replica_set == pod.replica_set;
        let Some(position) = self.deleted.iter().position(precedes) else { return };
        let predecessor = self.deleted.remove(position);
        let from = predecessor.node.unwrap_or_default();

        let (one, several, label) = if from == node {
            (format!("is created again on {node}"), format!("are created again on {node}"), "pod created".into())
        } else {
            let way = format!("from {from} to {node}");
            (format!("moves {way}"), format!("move {way}"), format!("moves {way}"))
        };
        let weight = if pod.purpose == Purpose::Cache { Weight::Effect } else { Weight::Detail };
        let subjects = [predecessor.name];
        let event = Event::of(at, weight, &subjects, &format!("pod {{}} {one}"), &format!("pods {{}} {several}"));
        self.events.push(event.labelled(&label));
    }

    fn note_refusal(&mut self, at: SimTime, pod: &PodState, reason: &str) {
        // The scheduler goes on to say why preemption does not help.
        let reason = reason.split(" preemption:").next().unwrap_or(reason).trim_end_matches('.');
        let since = self.unplaced.get(&pod.uid).map_or(at, |event| event.at);

        let one = format!("pod {{}} finds no node: {reason}");
        let several = format!("pods {{}} find no node: {reason}");
        let event = Event::of(since, Weight::Effect, std::slice::from_ref(&pod.name), &one, &several);
        self.unplaced.insert(pod.uid.clone(), event.labelled("no node"));
    }

    fn end_refusal(&mut self, at: SimTime, pod: &PodState) {
        let refusal = self.unplaced.remove(&pod.uid).filter(|event| self.is_stuck(event, at));
        self.events.extend(refusal);
    }

    fn is_stuck(&self, refusal: &Event, now: SimTime) -> bool {
        now.since(refusal.at.max(self.end_of_boot)) >= STUCK_AFTER
    }
}
