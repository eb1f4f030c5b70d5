//! The faults of a storm are drawn before the run. One whose target is not there waits for it, up to `parameters.fault_wait`.

use super::Upstream;
use crate::base::SimTime;
use crate::runner::Runner;
use crate::scenario::{Fault, Role};

impl Runner<'_, Upstream<'_>> {
    pub(super) fn strike_or_wait(&mut self, fault: &Fault) {
        match self.scenario.spec.parameters.fault_wait {
            Some(wait) if self.lacks_target(fault) => self.system.waiting.push((self.now() + wait.0, fault.clone())),
            _ => self.inject(fault),
        }
    }

    /// Injects the waiting faults that have a target now. Those whose time is over `by` then are left out.
    pub(super) fn strike_waiting(&mut self, by: SimTime) {
        for (until, fault) in std::mem::take(&mut self.system.waiting) {
            if until <= by && self.scenario.is_storm() {
                self.system.left_out += 1;
            } else if until <= by || !self.lacks_target(&fault) {
                self.inject(&fault);
            } else {
                self.system.waiting.push((until, fault));
            }
        }
    }

    /// Fluid starts a FUSE daemon only where a pod uses the claim, which no storm can know. So its fault on any daemon hits one that runs.
    pub(super) fn aim_at_running_daemons(&self, members: &mut Vec<usize>) {
        let daemons = self.cluster.of(Role::Fuse);
        let runs = |member: &usize| self.cluster.members[*member].running();
        let Some(running) = daemons.clone().find(runs).filter(|_| self.system.parts.mount && self.scenario.is_storm())
        else {
            return;
        };

        for member in members.iter_mut().filter(|member| daemons.contains(member) && !runs(member)) {
            *member = running;
        }
        members.sort_unstable();
        members.dedup();
    }

    fn lacks_target(&self, fault: &Fault) -> bool {
        let Some(lab) = self.system.place.lab().filter(|_| !fault.is_remedy()) else { return false };
        let leader = self.watch.last_leader();
        let mut targets = self.cluster.resolve(fault.target(), leader, &self.faults.victim, &mut self.chance.clone());
        self.aim_at_running_daemons(&mut targets);

        let hits_only_daemons =
            !targets.is_empty() && targets.iter().all(|member| self.cluster.of(Role::Fuse).contains(member));
        match fault {
            _ if hits_only_daemons && !self.system.parts.mount => false,
            Fault::DeletePod(_) if self.system.parts.pods => !targets.iter().any(|member| self.has_pod(*member)),
            _ if hits_only_daemons => !targets.iter().any(|member| self.cluster.members[*member].is_free()),
            _ => targets.is_empty() || self.faults.is_early((lab, &self.cluster), fault, leader, self.chance.clone()),
        }
    }
}
