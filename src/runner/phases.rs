//! The phases of a simulated run.

use std::time::Duration;

use super::pending::Check;
use super::recovery::WRITTEN_LIMIT;
use super::stuck::Wait;
use super::{End, Runner};
use super::{Simulated, System};
use crate::base::{ProcessId, SimTime};
use crate::kube::fluid::api::Mount;
use crate::oracle::deadlines::{REACTION, RESPONSE};
use crate::oracle::history::PROBE;
use crate::oracle::model::within;
use crate::oracle::{Answer, Call, Due, Operation, Reason, Refusal};
use crate::outcome::Phase;
use crate::scenario::mounts::is_writable;
use crate::scenario::target::Role;
use crate::scenario::{ExpectedVerdict, Fault, Target};
use crate::workload::Program;

/// A cluster must form within this: the longest election of Alluxio's defaults twice, safe mode, and some more.
const FORMS_WITHIN: Duration = Duration::from_secs(120);
/// How long one attempt to have a change acknowledged lasts. A storm makes more until its limit.
const SERVES_WITHIN: Duration = Duration::from_secs(60);
/// As many of the load's changes acknowledged after the heal show that the cluster serves.
const SERVED: u64 = 5;

impl Runner<'_, Simulated<'_>> {
    pub(super) fn heal_and_recover(&mut self) -> Result<(), End> {
        self.heal()?;
        if self.scenario.is_storm() {
            self.finish_commands()?;
        }
        if !self.torn_down() {
            self.converge()?;
        }
        if self.torn_down() {
            return self.clean_up();
        }
        self.bootstrap_again()?;
        self.serve()?;
        self.settle()
    }

    pub(super) fn boot(&mut self) -> Result<(), End> {
        self.enter(Phase::Boot);
        let mut jitter = self.seed.stream("boot", 0);
        self.system.restarts = self.cluster.boot_order(&mut jitter);
        self.look();
        if self.cluster.kubernetes.is_some() {
            return self.boot_kubernetes();
        }
        let workers = self.cluster.of(Role::Worker).count();
        let within = self.limit(FORMS_WITHIN);
        let formed = self.wait_for(within, |runner| {
            let leader = runner.watch.leader().and_then(|leader| runner.cluster.facts(leader));
            leader.is_some_and(|facts| facts.live_workers == workers && !facts.safe_mode)
        })?;
        if !formed {
            let leads = if self.watch.leader().is_some() { "a leader" } else { "no leader" };
            return Err(End::Stuck(format!("the cluster did not form within {within:?}: {leads}")));
        }
        let mounted = self.system.workload.mount(&self.system.lab, &self.cluster, self.scenario);
        self.wait_for(within, |_| mounted.is_done())?;
        let mounted = mounted.take().unwrap_or(Err("no answer".into()));
        mounted.map_err(|error| End::Stuck(format!("the dataset was not mounted: {error}")))
    }

    fn heal(&mut self) -> Result<(), End> {
        self.end_moments();
        if self.scenario.is_storm() {
            let partitioned = self.faults.heal_all_but_partitions(&self.system.lab, &mut self.cluster);
            self.calm();
            if partitioned {
                self.look();
                self.recover(&[Check::Majority])?;
            }
        }
        self.enter(Phase::Heal);
        self.faults.heal_all(&self.system.lab, &mut self.cluster);
        self.system.restarts.clear();
        self.note_heal();
        self.look();
        Ok(())
    }

    /// After a scenario that has taken everything down: what it made goes.
    fn clean_up(&mut self) -> Result<(), End> {
        self.enter(Phase::Settle);
        if self.had_a_cache() {
            let (wanted, now) = ("only a command deletes the dataset".into(), self.now());
            let instead = self.teardown().is_none().then(|| "it is gone".into());
            self.due.push(Due { step: None, wanted, instead, since: now, at: now, needs_core: false });
        }
        let backoff = self.faults.ledger.backoff_end().since(self.now());
        self.wait_for(self.limit(WRITTEN_LIMIT) + backoff, |runner| {
            runner
                .cluster
                .kubernetes
                .as_ref()
                .is_none_or(|kubernetes| runner.system.observers.resources.back(kubernetes))
        })?;
        self.leave();
        Ok(())
    }

    fn converge(&mut self) -> Result<(), End> {
        self.enter(Phase::Converge);
        self.recover(&[Check::Masters, Check::Together, Check::Objects])?;
        let counted =
            self.watch.leader().and_then(|leader| self.cluster.facts(leader)).map_or(0, |facts| facts.live_workers);
        if counted > self.cluster.of(Role::Worker).count() {
            self.system.auditor.skip("L3", Reason::NotDue);
        }
        Ok(())
    }

    /// If the majority is lost for good and no file is left, deletes all master pods as an operator would. The checks after the heal then run on
    /// the new cluster.
    fn bootstrap_again(&mut self) -> Result<(), End> {
        let spec = &self.scenario.spec;
        let wants_a_file =
            spec.verdict == ExpectedVerdict::ByBudget && spec.workload.programs.contains(&Program::Rewrites);
        let stuck = |runner: &Self| runner.core.is_out() && !runner.going_down();
        if !wants_a_file
            || spec.kubernetes.is_none()
            || self.cluster.of(Role::Master).len() < 2
            || !stuck(self)
            || self.has_a_file()
        {
            return Ok(());
        }
        if self.absent_master().is_none() && self.faults.ledger.journal_damage(SimTime::ZERO, self.now()).is_some() {
            self.outcome
                .notes
                .push("the majority and all files were lost for good, so the master pods were deleted".into());
            self.inject(&Fault::DeletePod(Target::Masters.into()));
            self.expect_quorum();
            self.wait_for(self.limit(WRITTEN_LIMIT), |runner| !runner.pods_leave())?;
            self.converge()?;
        }
        Ok(())
    }

    pub(super) fn serve(&mut self) -> Result<(), End> {
        self.enter(Phase::Serve);
        let (since, programs) = (self.now(), &self.scenario.spec.workload.programs);
        self.recover(&[Check::Service])?;
        if self.measures_stalls() {
            // Lets each stall end with a call that is served.
            let failing = |runner: &mut Self| {
                runner.system.workload.recorder().stalls.stalled(since, |name| name.starts_with("client-"))
            };
            self.wait_for(SERVES_WITHIN, |runner| !failing(runner))?;
        }
        if !self.core.is_out() && programs.contains(&Program::Rewrites) {
            // Leaves the audit a file even if faults kept the clients away until now.
            self.wait_for(SERVES_WITHIN, |runner| {
                runner.system.workload.recorder().look(|all| leaves_a_file(all, since))
            })?;
        }
        Ok(())
    }

    pub(super) fn unserved(&mut self) -> Result<Option<Wait>, End> {
        let (enough, writes) = (self.system.workload.recorder().acked() + SERVED, self.scenario.spec.workload.writes());
        let served = |runner: &Self| runner.system.workload.recorder().acked() >= enough;
        self.wait_for(SERVES_WITHIN, |runner| runner.system.workload.over() || !writes || served(runner))?;
        // A load that is over, or thinks for long, says nothing about the service: a change of our own does.
        if served(self) { Ok(None) } else { self.unanswered(Simulated::probe(self)) }
    }

    /// Waits for the answer to a change, and ends the probe that asks for one.
    pub(super) fn unanswered(&mut self, probe: Option<ProcessId>) -> Result<Option<Wait>, End> {
        let (since, acked) = (self.now(), self.system.workload.recorder().acked());
        // Below a read-only mount no change can succeed, but the refusal goes through the journal too.
        let root = format!("{}/", self.scenario.spec.workload.root);
        let below = |mount: &Mount| root.starts_with(&format!("{}/", mount.path().trim_end_matches('/')));
        let read_only = self.scenario.dataset.spec.mounts.iter().any(|mount| below(mount) && !is_writable(mount));
        let refusal = |op: &Operation| op.call.changes() && op.answer() == Some(&Answer::Refused(Refusal::ReadOnly));
        let refused = |runner: &Self| {
            runner
                .system
                .workload
                .recorder()
                .look(|all| all.iter().rev().take_while(|op| op.invoked >= since).any(refusal))
        };
        let served = self.wait_for(SERVES_WITHIN, |runner| {
            runner.system.workload.recorder().acked() > acked || read_only && refused(runner)
        })?;
        if served {
            // A change that it left behind could commit after the final scan, which counts as the last state.
            self.wait_for(REACTION, |runner| !runner.system.workload.recorder().is_calling(PROBE))?;
        }
        probe.into_iter().for_each(|probe| self.system.lab.world.kill(probe));
        Ok((!served).then(|| Wait::new("a client", "an answer", self.who_leads())))
    }

    fn settle(&mut self) -> Result<(), End> {
        self.enter(Phase::Settle);
        self.system.workload.stop();
        // L2 reports an operation that is still open then.
        self.wait_for(self.bounds().operation + RESPONSE, |runner| {
            runner.system.workload.open() == 0 && runner.system.workload.running() == 0
        })?;
        if self.scenario.is_storm() {
            self.recover(&[Check::Delivered])?;
        }
        for check in [Check::Persisted, Check::Scan, Check::Space] {
            self.recover(&[check])?;
        }
        let spec = &self.scenario.spec;
        let mut checks = vec![Check::Masters, Check::Equal, Check::Objects];
        // It was excused, and the quorum has come back since.
        checks.extend((self.system.recovery.no_quorum && !self.core.is_out()).then_some(Check::Together));
        if spec.verdict == ExpectedVerdict::ByBudget {
            checks.extend((self.scenario.is_storm() && spec.kubernetes.is_some()).then_some(Check::Status));
            // Masters that share a journal leave that to ZooKeeper.
            checks.extend(spec.tachyon.is_none().then_some(Check::Redirects));
            checks.push(Check::Rest);
        }
        self.recover(&checks)?;
        self.leave();
        Ok(())
    }
}

/// Whether a file was completed since then that nobody has begun to remove or replace.
fn leaves_a_file(history: &[Operation], since: SimTime) -> bool {
    let recent = || history.iter().rev().take_while(|op| op.invoked >= since);
    recent().filter(|write| write.acked_change()).any(|write| {
        let Call::Complete { path, .. } = &write.call else { return false };
        let removes = |op: &Operation| match &op.call {
            Call::Delete { path: removed, .. } => within(path, removed),
            Call::Rename { to, .. } => within(path, to),
            _ => false,
        };
        // A removal that ended before the file was created is of an earlier file.
        let creates = |op: &Operation| {
            op.acked_change()
                && op.invoked < write.invoked
                && matches!(&op.call, Call::Create { path: made, .. } if made == path)
        };
        let created = recent().find(|op| creates(op)).map_or(since, |op| op.invoked);
        !recent().any(|op| removes(op) && op.returned().is_none_or(|at| at > created))
    })
}
