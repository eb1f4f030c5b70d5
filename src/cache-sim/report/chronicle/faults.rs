//! The events of faults. The common kinds have a sentence of their own, and the others are quoted as the scenario has them.

use super::{Event, Weight};
use crate::base::SimTime;
use crate::harness::inject::ledger::Cause;
use crate::oracle::FaultEffect;
use crate::outcome::progress::FaultNews;
use crate::scenario::{Fault, Step};
use crate::steps::{CACHE_ONLY, OnDisk, OnProcess, Targets};

/// Whether it takes or restores a snapshot.
pub(crate) fn is_volume_step(fault: &Cause) -> bool {
    fault.step_kind().is_some_and(|kind| matches!(kind.properties.disk, OnDisk::TakesSnapshot | OnDisk::Restores))
}

/// Whether the fault is over as soon as it has acted, so that nothing ends it later.
pub fn is_instant(fault: &Cause) -> bool {
    match fault.step_kind() {
        // A process that was stopped starts again later.
        Some(kind) => is_volume_step(fault) || kind.lasts.is_none() && !stops_a_process(fault),
        None => CACHE_ONLY.iter().any(|step| step.name == fault.kind && step.is_instant),
    }
}

fn stops_a_process(fault: &Cause) -> bool {
    let Some(kind) = fault.step_kind().filter(|kind| kind.targets == Targets::Host) else { return false };
    matches!(kind.properties.process, OnProcess::Kills | OnProcess::KillsOne | OnProcess::StopsInOrder)
}

#[derive(Debug, Default)]
pub(super) struct FaultLog {
    /// Each event, with the text of the fault that begins in it.
    events: Vec<(Event, Option<String>)>,
    /// The faults that last, with the hosts that they still affect.
    lasting: Vec<(Cause, Vec<String>)>,
    /// The name of the snapshot in the current step. The text of a fault leaves it out.
    snapshot: Option<String>,
}

impl FaultLog {
    pub fn step_begins(&mut self, step: &Step) {
        self.snapshot = match step {
            Step::Fault(Fault::SnapshotVolumes(image) | Fault::RestoreVolumes(image)) => Some(image.name.clone()),
            _ => None,
        };
    }

    pub fn note(&mut self, at: SimTime, fault: &Cause, hosts: &[String], news: FaultNews, leader: Option<&str>) {
        match news {
            FaultNews::Begins => {
                if !is_instant(fault) {
                    self.lasting.push((fault.clone(), hosts.to_vec()));
                }
                let hits_leader = matches!(hosts, [host] if Some(host.as_str()) == leader);
                let event = self.beginning(at, fault, hosts, hits_leader);
                self.events.extend(event.map(|event| (event, Some(fault.step.clone()))));
            }
            // The start of the process is the event.
            FaultNews::Ends if stops_a_process(fault) => {}
            FaultNews::Ends => {
                self.lasting.retain(|(own, on)| own != fault || !on.iter().all(|host| hosts.contains(host)));
                self.events.extend(ending(at, fault, hosts).map(|event| (event, None)));
            }
            FaultNews::Remedies => self.remedy(at, fault, hosts),
        }
    }

    fn beginning(&self, at: SimTime, fault: &Cause, hosts: &[String], hits_leader: bool) -> Option<Event> {
        let step = &fault.step;
        let snapshot = self.snapshot.as_ref().map_or("a snapshot".into(), |name| format!("snapshot `{name}`"));
        let of = |one: &str, several: &str| Event::of(at, Weight::Cause, hosts, one, several);
        let suffers = |one: &str, several: &str| {
            let role = if hits_leader { "the leader " } else { "" };
            of(&format!("{role}{{}} {one}"), &format!("{{}} {several}"))
        };

        Some(match fault.kind.as_str() {
            _ if hosts.is_empty() => Event::new(at, Weight::Cause, format!("`{step}` is injected")),
            "kill" => suffers("is killed", "are killed"),
            "terminate" => suffers("gets SIGTERM", "get SIGTERM"),
            "out_of_memory" => suffers("is killed for lack of memory", "are killed for lack of memory"),
            "power_loss" => suffers("loses power", "lose power"),
            "freeze" => suffers("freezes", "freeze"),
            "snapshot_volumes" => of(
                &format!("{snapshot} is taken of the volume of {{}}"),
                &format!("{snapshot} is taken of the volumes of {{}}"),
            )
            .labelled("snapshot taken"),
            "restore_volumes" => of(
                &format!("the volume of {{}} is restored from {snapshot}"),
                &format!("the volumes of {{}} are restored from {snapshot}"),
            )
            .labelled("volume restored"),
            // The API server shows the deletion of a pod, and the taint of a node.
            "delete_pod" => return None,
            "taint" => return None,
            _ => suffers(&format!("is hit by `{step}`"), &format!("are hit by `{step}`")),
        })
    }

    /// `restart` ends a loss of power, `thaw` a freeze, and `heal` the other faults.
    fn remedy(&mut self, at: SimTime, remedy: &Cause, hosts: &[String]) {
        for (fault, affected) in &mut self.lasting {
            let is_ended = match remedy.kind.as_str() {
                _ if stops_a_process(fault) => false,
                "restart" => fault.kind == "power_loss",
                "thaw" => fault.kind == "freeze",
                _ => fault.kind != "power_loss",
            };
            let freed = Vec::from_iter(affected.extract_if(.., |host| is_ended && hosts.contains(host)));
            if !freed.is_empty() {
                self.events.extend(ending(at, fault, &freed).map(|event| (event, None)));
            }
        }
        self.lasting.retain(|(_, affected)| !affected.is_empty());
    }

    /// Notes that a host's process has started. Returns whether a fault had stopped that process.
    pub fn runs_again(&mut self, host: &str) -> bool {
        let mut was_stopped = false;
        let was_on_the_process = |fault: &Cause| stops_a_process(fault) || fault.kind == "freeze";
        for (_, affected) in self.lasting.iter_mut().filter(|(fault, _)| was_on_the_process(fault)) {
            was_stopped |= affected.iter().any(|own| own == host);
            affected.retain(|own| own != host);
        }

        self.lasting.retain(|(_, affected)| !affected.is_empty());
        was_stopped
    }

    pub fn heal_all(&mut self, at: SimTime) {
        if !std::mem::take(&mut self.lasting).is_empty() {
            self.events.push((Event::new(at, Weight::Effect, "all faults that are left end".into()), None));
        }
    }

    /// Only the end of the run shows which faults had no effect.
    pub fn events(&self, effects: &[FaultEffect]) -> Vec<Event> {
        let mut events = Vec::new();
        for (event, fault) in &self.events {
            let mut own =
                effects.iter().filter(|own| own.at == event.at && Some(&own.fault) == fault.as_ref()).peekable();
            let first = own.peek().copied();

            events.push(match first {
                Some(idle) if own.all(|own| own.effects == 0) => {
                    Event::new(event.at, Weight::Detail, format!("`{}` has no effect", idle.fault))
                }
                _ => event.clone(),
            });
        }
        events
    }
}

fn ending(at: SimTime, fault: &Cause, hosts: &[String]) -> Option<Event> {
    let of = |one: &str, several: &str| Event::of(at, Weight::Detail, hosts, one, several);

    Some(match fault.kind.as_str() {
        "power_loss" => of("{} has power again", "{} have power again"),
        "freeze" => of("{} resumes", "{} resume"),
        "taint" => return None,
        kind => {
            let sentence = format!("`{kind}` ends on {{}}");
            of(&sentence, &sentence)
        }
    })
}
