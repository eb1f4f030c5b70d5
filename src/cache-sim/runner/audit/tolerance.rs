//! The times before the heal in which the liveness bounds apply: a quorum is untouched, and the faults on the others stay the same.

use std::cell::OnceCell;

use crate::base::SimTime;
use crate::deployment::cluster::Life;
use crate::oracle::evidence::Window;
use crate::oracle::fault_ledger::{Entry, Layer};
use crate::outcome::Phase;
use crate::runner::Runner;
use crate::runner::Simulated;
use crate::scenario::target::Role;
use crate::steps::{OnDisk, OnLink};

/// What a window stands on. A change starts the next one, since it may cost another election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Conditions {
    untouched: usize,
    starts: u32,
    /// How many faults are on the quorum's members, and when the last began.
    faults: (usize, SimTime),
}

#[derive(Default)]
pub(super) struct Tolerance {
    conditions: Option<Conditions>,
    /// When the window began, or a master last led in it.
    led: SimTime,
    calm: bool,
    silent_worker: bool,
    /// Finding that out parses the manifests.
    writes_through: OnceCell<bool>,
}

fn silences(entry: &Entry) -> bool {
    matches!(entry.effect.layer(), Some(Layer::Scheduling | Layer::Power))
}

impl Runner<'_, Simulated<'_>> {
    /// Call after the leader was looked at.
    pub(in crate::runner) fn follow_tolerance(&mut self) {
        let (now, conditions) = (self.now(), self.conditions());
        let instant = Window { from: now, until: now };
        let same = std::mem::replace(&mut self.system.auditor.tolerance.conditions, conditions) == conditions;
        if conditions.is_none() {
            return;
        }
        let (leads, calm) = (self.led(), self.is_calm());
        let silent = calm
            && self.faults.active().any(|entry| silences(entry) && self.hits(entry, Role::Worker))
            && self.writes_through();

        if !same {
            let masters = self.system.auditor.evidence.masters.len() as u32;
            // A client may wait for each master in turn before it finds the new leader.
            let search = self.scenario.spec.parameters.client.request_timeout.0 * masters.div_ceil(2);
            self.system.auditor.evidence.calm.1 = self.bounds().leader + search;
        }

        let (own, evidence) = (&mut self.system.auditor.tolerance, &mut self.system.auditor.evidence);
        if leads || !same {
            own.led = now;
        }
        match evidence.tolerated.last_mut().filter(|_| same) {
            None => evidence.tolerated.push((instant, instant)),
            Some((window, longest)) => {
                window.until = now;
                if now.since(own.led) > longest.length() {
                    *longest = Window { from: own.led, until: now };
                }
            }
        }
        for (windows, held, holds) in [
            (&mut evidence.calm.0, &mut own.calm, calm),
            (&mut evidence.silent_workers, &mut own.silent_worker, silent),
        ] {
            let goes_on = std::mem::replace(held, holds) && same;
            match windows.last_mut() {
                _ if !holds => {}
                Some(window) if goes_on => window.until = now,
                _ => windows.push(instant),
            }
        }
    }

    fn writes_through(&self) -> bool {
        let waits = |mount| self.scenario.options_of(mount).write_type().waits();
        *self
            .system
            .auditor
            .tolerance
            .writes_through
            .get_or_init(|| self.scenario.dataset.spec.mounts.iter().any(waits))
    }

    fn hits(&self, entry: &Entry, role: Role) -> bool {
        self.cluster.members[self.cluster.of(role)]
            .iter()
            .any(|member| entry.effect.hits(&member.plan.name, member.host))
    }

    /// Whether all that the faults do is keep masters or workers from running, or take masters out of their quorum.
    fn is_calm(&self) -> bool {
        self.faults.active().all(|entry| {
            let hits_master = self.hits(entry, Role::Master);
            // Alluxio's clients wait for a silent master for minutes, as the recordings `long-freeze` and `long-isolation` show.
            let holds_clients = silences(entry) && hits_master && self.scenario.profile().is_some();
            let stops = (silences(entry) || entry.effect.layer() == Some(Layer::Process))
                && (hits_master || self.hits(entry, Role::Worker))
                && !holds_clients;

            stops || self.only_disables_master(entry)
        })
    }

    /// Whether the entry stalls the disk of a master, or cuts a master off from the other masters, and hits nothing
    /// else.
    /// Clients must then move on to another master.
    fn only_disables_master(&self, entry: &Entry) -> bool {
        let mut hit = self.cluster.members.iter().filter(|member| entry.effect.hits(&member.plan.name, member.host));
        let Some(master) = hit.next().filter(|member| member.plan.role == Role::Master) else { return false };
        if hit.next().is_some() || self.scenario.profile().is_some() || self.cluster.kubernetes.is_some() {
            return false;
        }

        // A leader with a shared journal needs neither its disk nor the other masters.
        if self.cluster.programs().journal_host().is_some() {
            return false;
        }

        let masters = &self.cluster.members[self.cluster.of(Role::Master)];
        let mut others = masters.iter().filter(|other| other.host != master.host);
        match entry.cause.step_kind().map(|kind| (kind.properties.disk, kind.properties.link)) {
            Some((OnDisk::Stalls, _)) => true,
            Some((_, OnLink::Cuts)) => others.all(|other| !self.faults.talk(master.host, other.host)),
            _ => false,
        }
    }

    fn conditions(&self) -> Option<Conditions> {
        if !matches!(self.phase, Some((Phase::Safety, _)))
            || self.core.is_out()
            || self.system.auditor.committed.is_none()
        {
            return None;
        }
        let shared = self.cluster.programs().journal_host().is_some();
        let mut conditions = Conditions { untouched: 0, starts: 0, faults: (0, SimTime::ZERO) };
        for role in if shared { &[Role::Master, Role::ZooKeeper, Role::UnderStore][..] } else { &[Role::Master] } {
            let mut untouched = Vec::new();
            for index in self.cluster.of(*role) {
                let member = &self.cluster.members[index];
                let before = conditions.faults.0;
                for entry in self.faults.active().filter(|entry| entry.effect.hits(&member.plan.name, member.host)) {
                    conditions.faults = (conditions.faults.0 + 1, conditions.faults.1.max(entry.from));
                }
                let votes = shared || !self.core.waits_for_journal(&self.cluster, &self.faults, index);
                let named =
                    self.cluster.kubernetes.as_ref().is_none_or(|kubernetes| kubernetes.finds(&member.plan.name));
                untouched.extend(
                    (conditions.faults.0 == before && member.life == Life::Up && votes && named).then_some(index),
                );
                conditions.starts += member.incarnation;
            }
            let all = self.cluster.of(*role).len();
            let majority =
                |set: &Vec<usize>| set.iter().filter(|voter| untouched.contains(voter)).count() * 2 > set.len();
            let enough = match role {
                Role::Master if shared => !untouched.is_empty(),
                Role::Master => self.cluster.voters.iter().all(majority),
                Role::UnderStore => untouched.len() == all,
                _ => untouched.len() * 2 > all,
            };
            if !enough {
                return None;
            }
            conditions.untouched += untouched.len();
        }
        Some(conditions)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::base::Seed;
    use crate::oracle::history::{Answer, Call, Refusal};
    use crate::oracle::{Reason, Violation};
    use crate::outcome::Outcome;
    use crate::outcome::progress::Silent;
    use crate::rt::time::sleep;
    use crate::runner::record::tests::alluxio;
    use crate::world::engine::glass::Glass;
    use crate::world::lab::Lab;

    /// A run with this fault, in which one operation hangs for 150 s.
    fn with_hanging_operation(head: &str, fault: &str) -> Outcome {
        let scenario = alluxio(&format!("{head}workload: {{clients: 0}}\nsteps: [{fault}, wait: 260s]"));
        let seed = Seed(1);
        let mut progress = Silent;
        let runner = Runner::new(&scenario, seed, Lab::new(seed, Glass::plain(seed)), &mut progress);

        let recorder = runner.system.workload.recorder().clone();
        let hangs = async move {
            sleep(Duration::from_secs(60)).await;
            let at = recorder.begin(0, Call::Stat { path: "/none".into() });
            sleep(Duration::from_secs(150)).await;
            recorder.end(at, Ok(Answer::Refused(Refusal::NotFound)));
        };
        let host = runner.cluster.members[runner.cluster.of(Role::Fuse).start].host;
        runner.system.lab.world.start(host, "client", Box::pin(hangs)).unwrap();
        runner.run()
    }

    fn assert_stuck(outcome: &Outcome, fault: &str, is_stuck: bool) {
        let found = outcome.violations.iter().any(|found| matches!(found, Violation::OperationStuck { .. }));
        assert_eq!(found, is_stuck, "{fault}: {:?}", outcome.violations);
        assert!(is_stuck || outcome.coverage.skipped["L2"].contains_key(&Reason::Blocked), "{fault}");
    }

    #[test]
    fn a_master_that_has_left_its_quorum_excuses_no_hanging_operation() {
        for (fault, is_stuck) in [
            ("disk_stall: {target: leader, for: 250s}", true),
            ("partition: {from: leader, to: masters, for: 250s}", true),
            ("partition: {from: leader, to: follower, for: 250s}", false),
        ] {
            assert_stuck(&with_hanging_operation("", fault), fault, is_stuck);
        }
    }

    #[test]
    fn with_a_profile_an_operation_may_hang_only_while_a_master_is_silent() {
        for (fault, is_stuck) in [
            ("freeze: {target: follower, for: 200s}", false),
            ("power_loss: {target: follower, restart_after: 200s}", false),
            ("freeze: {target: follower, for: 20s}", true),
            ("kill: {target: follower, restart_after: 200s}", true),
            ("freeze: {target: worker/0, for: 200s}", true),
            ("power_loss: {target: worker/0, restart_after: 200s}", true),
        ] {
            assert_stuck(&with_hanging_operation("profile: alluxio-2.9\n", fault), fault, is_stuck);
        }
    }
}
