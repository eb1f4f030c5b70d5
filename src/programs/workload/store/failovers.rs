//! The failovers that count for a system whose members all take writes, such as an HTTP service in front of a database.
//!
//! Such members never turn from a primary into a replica. So the failovers of the scenario's roles and databases count.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_lab::base::SimTime;

use super::StoreWorkload;
use super::excuses::UNSEEN;

/// After the fault that has hidden a failover from it, a deposed host may take writes for this long. A Sentinel asks
/// it for its role every 10 s, and then waits 8 s before it makes it a replica.
const DEPOSITION: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Copy)]
pub struct Failover {
    /// It cannot have begun before this time.
    pub earliest: SimTime,
    pub seen_at: SimTime,
    /// The deposed host may have taken writes until this time.
    pub deposed_at: SimTime,
}

/// By a role and the time of one of its takeovers: when several hosts last had that role.
pub type Rivalries = BTreeMap<(String, SimTime), SimTime>;

impl StoreWorkload {
    /// The changes of roles among this workload's own members.
    pub(super) fn failovers_of_members(&self) -> Vec<Failover> {
        let mut failovers = Vec::new();
        for event in self.events.borrow().iter().filter(|event| event.changes_role()) {
            failovers.push(Failover { earliest: event.earliest, seen_at: event.at, deposed_at: event.at });
        }
        failovers
    }

    /// A database holds its own data. An HTTP service or a gateway to S3 may keep its data on any server.
    pub(super) fn failovers_of_peers(&self) -> Vec<Failover> {
        if self.system.has_leader() {
            return self.failovers_of_members();
        }

        let mut failovers = self.failovers_of_roles();
        for workload in self.stage.workloads.borrow().iter() {
            failovers.extend(workload.failovers());
        }
        failovers
    }

    /// Those of the roles that a log line or a command gives. A host that takes its own role back is no failover.
    fn failovers_of_roles(&self) -> Vec<Failover> {
        let faults = self.reporter.past_faults();
        let mut holders = BTreeMap::new();
        let mut failovers = Vec::new();

        for takeover in self.stage.roles.takeovers() {
            let role = &self.stage.scenario.roles[&takeover.role];
            let has_moved =
                holders.insert(takeover.role.clone(), takeover.host.clone()).is_some_and(|old| old != takeover.host);
            if !has_moved || role.is_asked() || takeover.at < self.set_up_at.get() {
                continue;
            }

            let delay = UNSEEN + role.period();
            let earliest = SimTime::ZERO + takeover.at.elapsed().saturating_sub(delay);

            let rivalry = self.rivalries.borrow().get(&(takeover.role, takeover.at)).copied();
            let mut deposed_at = rivalry.unwrap_or(takeover.at) + delay;
            for fault in faults.iter().filter(|fault| fault.from <= takeover.at && takeover.at <= fault.until) {
                deposed_at = deposed_at.max(fault.until + DEPOSITION);
            }
            failovers.push(Failover { earliest, seen_at: takeover.at, deposed_at });
        }
        failovers
    }

    /// Notes the roles that a deposed host still has beside its successor.
    pub(super) fn follow_rivalries(&self) {
        for role in self.stage.scenario.roles.keys() {
            if let Some(taken_at) = self.stage.roles.shared_since(role) {
                self.rivalries.borrow_mut().insert((role.clone(), taken_at), self.world.world_now());
            }
        }
    }
}
