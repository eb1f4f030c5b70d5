//! The servers that the user only depends on, such as a stock database. They get the faults that a well-run one shows to its
//! clients: restarts, lost and silent connections, slowness, and a new address. Their disks and their clocks work.

use super::step::{Act, Detail, ServiceAnswer};
use super::storm::Storms;
use crate::base::Stream;
use crate::harness::inject::kinds::kill::Kill;
use crate::harness::inject::kinds::terminate::Terminate;
use crate::harness::step_kinds::{Class, OnDisk, OnLink, OnProcess, Properties};
use crate::harness::value::{Odds, Span};

/// In one storm of so many, the user's own servers are stopped as often as their dependencies.
const STORMS_PER_RESTARTING_ONE: u64 = 4;

/// Keeps most storms from restarting the user's own servers. A restart wipes the stale state that a fault has left there.
pub(super) struct Restarts {
    /// It is empty if this storm leaves all faults where they are.
    dependencies: Vec<String>,
    has_had_fault: bool,
    rng: Stream,
}

impl Restarts {
    pub fn new(storms: &Storms, servers: &[String], mut rng: Stream) -> Self {
        let is_restarting = rng.ratio(1, STORMS_PER_RESTARTING_ONE);
        let dependencies = servers.iter().filter(|server| storms.is_dependency(server) && !is_restarting);
        Self { dependencies: dependencies.cloned().collect(), has_had_fault: false, rng }
    }

    /// Takes the drawn faults in their order. One that stops an own server hits a dependency, unless it comes first.
    pub fn redirect(&mut self, storms: &Storms, act: &mut Act) {
        let Properties { class, process, .. } = act.kind.properties;
        let stops = !matches!(process, OnProcess::Nothing | OnProcess::Slows | OnProcess::Pauses);
        let name = if let Class::Brings(name) = class { name } else { act.kind.name };
        if !act.kind.is_fault() || storms.named_kinds.contains(name) {
            return;
        }

        let is_first = !std::mem::replace(&mut self.has_had_fault, true);
        if stops
            && !is_first
            && !storms.is_dependency(&act.target)
            && let Some(dependency) = self.rng.pick(&self.dependencies)
        {
            act.target.clone_from(dependency);
        }
    }
}

impl Storms {
    pub(super) fn is_dependency(&self, server: &str) -> bool {
        self.dependencies.as_ref().is_some_and(|is_dependency| is_dependency(server))
    }

    /// In an application it hits only dependencies, since the tests rightly take a part of an answer for a wrong one.
    pub(super) fn draw_failing_service(&self, servers: &[String], rng: &mut Stream, lasting: Span) -> Option<Act> {
        let may_fail = |server: &&String| self.dependencies.is_none() || self.is_dependency(server);
        let target = (*rng.pick(&Vec::from_iter(servers.iter().filter(may_fail)))?).clone();

        let odds = Odds { num: 1, den: 2 + rng.below(8) };
        Some(Act::new(Detail::ServiceFails { answers: ServiceAnswer::Truncated, odds }, target, Some(lasting)))
    }

    /// Replaces a drawn fault that no well-run dependency has. A kind that the user has named stays as it is.
    ///
    /// Returns false if the user has ruled its replacement out, so that the fault must be dropped.
    pub(super) fn spare_dependency(&self, act: &mut Act, on_pods: bool) -> bool {
        let Properties { class, process, disk, link, .. } = act.kind.properties;
        let name = if let Class::Brings(name) = class { name } else { act.kind.name };
        if !act.kind.is_fault() || !self.is_dependency(&act.target) || self.named_kinds.contains(name) {
            return true;
        }

        let target = act.target.clone();
        let has_only_clock = (process, disk, link) == (OnProcess::Nothing, OnDisk::Nothing, OnLink::Nothing);
        *act = match disk {
            OnDisk::DropsUnsynced if !on_pods => Act::new(Detail::SilentKill {}, target, act.lasting),
            // An idle database makes no disk call for a crash to wait for.
            OnDisk::DropsUnsynced | OnDisk::Nothing if act.kind.is_crash() => {
                Act::on_host(&Kill {}, target, act.lasting)
            }
            OnDisk::Nothing if !has_only_clock || act.lasting.is_none() => return true,
            OnDisk::Stalls => return true,
            _ => Act::on_host(&Terminate { grace: None }, target, Some(act.lasting.unwrap_or_default())),
        };
        !self.unwanted_kinds.iter().any(|kind| kind == act.kind.name)
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use serde_json::json;

    use super::*;

    #[test]
    fn most_storms_stop_an_own_server_only_as_their_first_fault() {
        let mut storms = Storms::default();
        storms.dependencies = Some(Rc::new(|server| server == "db"));
        let servers = ["db".to_owned(), "web".to_owned()];

        let mut redirecting_storms = 0;
        for seed in 0..200 {
            let mut restarts = Restarts::new(&storms, &servers, crate::base::Seed(seed).stream("test", 0));
            let mut target_of = |step| {
                let mut act = Act::try_from(step).unwrap();
                restarts.redirect(&storms, &mut act);
                act.target
            };

            let kill = json!({"kill": {"target": "web", "restart_after": "1s"}});
            assert_eq!(target_of(kill.clone()), "web");
            assert_eq!(target_of(json!({"freeze": {"target": "web", "for": "1s"}})), "web");
            redirecting_storms += usize::from(target_of(kill) == "db");
        }
        assert!((125..175).contains(&redirecting_storms), "{redirecting_storms}");
    }

    #[test]
    fn a_dependency_keeps_its_disk_and_its_clock_unless_the_user_names_that_fault() {
        let mut storms = Storms::default();
        storms.dependencies = Some(Rc::new(|server| server == "db"));
        storms.named_kinds.insert("disk_read_only".into());

        for (step, expected) in [
            (json!({"power_loss": {"target": "db", "restart_after": "1s"}}), "silent_kill"),
            (json!({"power_loss": {"target": "web", "restart_after": "1s"}}), "power_loss"),
            (json!({"kill_at_disk_call": {"target": "db", "calls": 1, "for": "1s"}}), "kill"),
            (json!({"disk_full": {"target": "db", "for": "1s"}}), "terminate"),
            (json!({"disk_read_only": {"target": "db", "for": "1s"}}), "disk_read_only"),
            (json!({"disk_stall": {"target": "db", "for": "1s"}}), "disk_stall"),
            (json!({"partition": {"from": "db", "for": "1s"}}), "partition"),
        ] {
            let mut act = Act::try_from(step).unwrap();
            assert!(storms.spare_dependency(&mut act, false));
            assert_eq!(act.kind.name, expected);
        }

        storms.unwanted_kinds.push("silent_kill".into());
        let mut power_loss = Act::try_from(json!({"power_loss": {"target": "db", "restart_after": "1s"}})).unwrap();
        assert!(!storms.spare_dependency(&mut power_loss, false));
    }
}
