//! The phases of a simulated run.

use std::time::Duration;

use stormglass_cache::old_release;
use stormglass_kube::fluid::api::Mount;

use super::pending::Check;
use super::recovery::WRITTEN_LIMIT;
use super::stuck::Wait;
use super::{End, Runner};
use super::{Simulated, System};
use crate::base::{ProcessId, SimTime};
use crate::oracle::deadlines::{REACTION, RESPONSE, REST, SHORT};
use crate::oracle::history::PROBE;
use crate::oracle::model::within;
use crate::oracle::{Answer, Call, Due, Operation, Reason, Refusal};
use crate::outcome::Phase;
use crate::scenario::fault::Stop;
use crate::scenario::mounts::is_writable;
use crate::scenario::target::Role;
use crate::scenario::usage::Pace;
use crate::scenario::{ExpectedVerdict, Fault, Span, Target};
use crate::workload::Program;

/// A cluster must form within this: the longest election of Alluxio's defaults twice, safe mode, and some more.
const FORMS_WITHIN: Duration = Duration::from_secs(120);
/// How long one attempt to have a change acknowledged lasts. A storm makes more until its limit.
const SERVES_WITHIN: Duration = Duration::from_secs(60);
/// As many of the load's changes acknowledged after the heal show that the cluster serves.
const SERVED: u64 = 5;
/// Calls for each mount once the cluster is whole again.
const LAST_CALLS: usize = 16;

impl Runner<'_, Simulated<'_>> {
    pub(super) fn boot(&mut self) -> Result<(), End> {
        self.enter(Phase::Boot);
        self.system.restarts = self.cluster.boot_order(&mut self.seed.stream("boot", 0));
        self.look();

        if self.cluster.kubernetes.is_some() {
            return self.boot_kubernetes();
        }

        let within = self.limit(FORMS_WITHIN);
        if !self.wait_for(within, |runner| runner.has_formed())? {
            let leads = if self.watch.leader().is_some() { "a leader" } else { "no leader" };
            return Err(End::Stuck(format!("the cluster did not form within {within:?}: {leads}")));
        }

        let mounting = self.system.workload.mount(&self.system.lab, &self.cluster, self.scenario);
        self.wait_for(within, |_| mounting.is_done())?;

        let mounted = mounting.take().unwrap_or(Err("no answer".into()));
        mounted.map_err(|error| End::Stuck(format!("the dataset was not mounted: {error}")))
    }

    /// Whether a leader counts every worker, and has left safe mode.
    fn has_formed(&self) -> bool {
        let leader = self.watch.leader().and_then(|leader| self.cluster.facts(leader));
        leader.is_some_and(|facts| facts.live_workers == self.cluster.of(Role::Worker).count() && !facts.safe_mode)
    }

    /// The phases after the faults.
    pub(super) fn heal_and_recover(&mut self) -> Result<(), End> {
        self.heal()?;
        if self.scenario.is_storm() {
            self.finish_commands()?;
        }

        if !self.torn_down() {
            self.converge()?;
        }
        // A deletion may also end while the cluster converges.
        if self.torn_down() {
            return self.clean_up();
        }

        self.bootstrap_again()?;
        self.serve()?;
        self.serve_without_excuses()?;
        self.settle()
    }

    fn heal(&mut self) -> Result<(), End> {
        self.strike_early(SimTime::NEVER);
        self.end_moments();

        // In a storm, the majority must first recover while the partitions without an end still stand.
        if self.scenario.is_storm() {
            let is_partitioned = self.faults.heal_all_but_partitions(&self.system.lab, &mut self.cluster);
            self.calm();
            self.system.recovery.is_calm = true;
            if is_partitioned {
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
            let now = self.now();
            let wanted = "only a command deletes the dataset".into();
            let instead = self.teardown().is_none().then(|| "it is gone".into());
            self.due.push(Due { step: None, wanted, instead, since: now, at: now, needs_core: false });
        }

        let backoff = self.faults.ledger.backoff_end().since(self.now());
        self.wait_for(self.limit(WRITTEN_LIMIT) + backoff, |runner| match &runner.cluster.kubernetes {
            Some(kubernetes) => runner.system.observers.resources.back(kubernetes),
            None => true,
        })?;

        self.leave();
        Ok(())
    }

    fn converge(&mut self) -> Result<(), End> {
        self.enter(Phase::Converge);
        self.recover(&[Check::Masters, Check::Together, Check::Objects])?;

        // The leader counts a removed worker until that times out.
        let leader = self.watch.leader().and_then(|leader| self.cluster.facts(leader));
        if leader.is_some_and(|facts| facts.live_workers > self.cluster.of(Role::Worker).count()) {
            self.system.auditor.skip("L3", Reason::NotDue);
        }
        Ok(())
    }

    /// The quorum takes no master back that it has outgrown. Restarts such masters with the newest version, as an operator would.
    pub(super) fn upgrade_refused_masters(&mut self) {
        for master in self.refused_masters() {
            let name = self.cluster.members[master].plan.name.clone();
            self.outcome.notes.push(format!("{name} was too old to join the quorum, so it was upgraded"));
            self.system.auditor.skip("L3", Reason::Blocked);

            let target = Target::Host(name).into();
            self.inject(&Fault::Kill(Stop { target, restart_after: Some(Span(SHORT)) }));
        }
    }

    /// The masters of the old release that the leader has refused. It has no reason to while a voter runs that release.
    fn refused_masters(&self) -> Vec<usize> {
        let members = &self.cluster.members;
        let masters = self.cluster.of(Role::Master);
        let is_old = |master: usize| {
            let process = members[master].process.filter(|_| members[master].running());
            process.is_some_and(|process| old_release::awaits_upgrade(process, self.now()))
        };

        let Some(leader) = self.watch.leader() else { return Vec::new() };
        if masters.clone().any(|master| is_old(master) && self.in_quorum(master)) {
            return Vec::new();
        }

        let too_old = members[leader].observer.look_at_quorum(|quorum| quorum.too_old.clone());
        let refused = masters.zip(1..).filter(|(master, id)| too_old.contains(id) && is_old(*master));
        refused.map(|(master, _)| master).collect()
    }

    /// If the majority is lost for good and no file is left, deletes all master pods as an operator would. The checks after the heal then run on
    /// the new cluster.
    fn bootstrap_again(&mut self) -> Result<(), End> {
        if !self.is_majority_lost_for_good() {
            return Ok(());
        }

        self.outcome
            .notes
            .push("the majority and all files were lost for good, so the master pods were deleted".into());
        self.inject(&Fault::DeletePod(Target::Masters.into()));
        self.expect_quorum();

        self.wait_for(self.limit(WRITTEN_LIMIT), |runner| !runner.pods_leave())?;
        self.converge()
    }

    /// Whether a fault has left a storm on Kubernetes without a quorum, and without the file that its audit needs.
    fn is_majority_lost_for_good(&mut self) -> bool {
        let spec = &self.scenario.spec;
        let wants_a_file =
            spec.verdict == ExpectedVerdict::ByBudget && spec.workload.programs.contains(&Program::Rewrites);
        let has_master_pods = spec.kubernetes.is_some() && self.cluster.of(Role::Master).len() > 1;
        if !wants_a_file || !has_master_pods {
            return false;
        }

        let is_stuck = self.core.is_out() && !self.going_down();
        if !is_stuck || self.has_a_file() {
            return false;
        }

        self.absent_master().is_none() && self.faults.ledger.journal_damage(SimTime::ZERO, self.now()).is_some()
    }

    pub(super) fn serve(&mut self) -> Result<(), End> {
        self.enter(Phase::Serve);
        self.system.workload.pacer().set(Pace::Steady);
        let since = self.now();
        self.recover(&[Check::Service])?;

        if self.measures_stalls() {
            // Lets each stall end with a call that is served.
            let is_client = |name: &str| name.starts_with("client-");
            self.wait_for(SERVES_WITHIN, |runner| !runner.system.recorder().stalls.stalled(since, is_client))?;
        }

        self.leave_a_file(since)
    }

    /// Leaves the audit a file even if faults kept the clients away until now.
    fn leave_a_file(&mut self, since: SimTime) -> Result<(), End> {
        if !self.core.is_out() && self.scenario.spec.workload.programs.contains(&Program::Rewrites) {
            self.wait_for(SERVES_WITHIN, |runner| {
                runner.system.recorder().look(|history| leaves_a_file(history, since))
            })?;
        }
        Ok(())
    }

    /// Once nothing is left of a storm, each of its mounts works a little more. A mount, a connection or a worker that the faults have
    /// left broken for good then fails without an excuse.
    fn serve_without_excuses(&mut self) -> Result<(), End> {
        if !self.scenario.is_storm() || self.system.workload.over() {
            return Ok(());
        }
        if !self.wait_until_whole()? {
            self.system.auditor.skip("S14", if self.core.is_out() { Reason::NoQuorum } else { Reason::Blocked });
            return Ok(());
        }

        let since = self.now();
        self.system.recovery.whole_since = Some(since);
        let enough = self.system.recorder().len() + LAST_CALLS * self.system.workload.running() as usize;
        let have_all_worked = |runner: &Self| runner.system.workload.all_stepped_since(since);
        self.wait_for(REST, |runner| runner.system.recorder().len() >= enough && have_all_worked(runner))?;
        if !have_all_worked(self) {
            self.system.auditor.skip("S14", Reason::NotDue);
        }

        self.leave_a_file(since)
    }

    /// Pauses the load until no obstacle has been seen for a while and no call is open. Returns whether that came about.
    fn wait_until_whole(&mut self) -> Result<bool, End> {
        let is_whole = |runner: &Self| {
            let calm_since = runner.clear_since(Check::Service).max(runner.healed.unwrap_or_default());
            runner.now().since(calm_since) >= RESPONSE && runner.system.workload.open() == 0
        };

        self.system.workload.pause(!self.measures_stalls());
        let has_ended = self.wait_for(REACTION, |runner| runner.core.is_out() || is_whole(runner))?;
        self.system.workload.pause(false);

        Ok(has_ended && !self.core.is_out())
    }

    /// What a client waits for, if the cluster does not serve.
    pub(super) fn unserved(&mut self) -> Result<Option<Wait>, End> {
        let enough = self.system.recorder().acked() + SERVED;
        let is_served = |runner: &Self| runner.system.recorder().acked() >= enough;

        let has_writers = self.scenario.spec.workload.writes();
        self.wait_for(SERVES_WITHIN, |runner| runner.system.workload.over() || !has_writers || is_served(runner))?;
        if is_served(self) {
            return Ok(None);
        }

        // A load that is over, or thinks for long, says nothing about the service: a change of our own does.
        self.unanswered(Simulated::probe(self))
    }

    /// Waits for the answer to a change, and ends the probe that asks for one.
    pub(super) fn unanswered(&mut self, probe: Option<ProcessId>) -> Result<Option<Wait>, End> {
        let since = self.now();
        let acked = self.system.recorder().acked();
        let is_read_only = self.is_root_read_only();
        let wrong_keys = self.wrong_keys();

        let is_served = self.wait_for(SERVES_WITHIN, |runner| {
            let recorder = runner.system.recorder();
            // Below a read-only mount no change can succeed, but the refusal goes through the journal too.
            recorder.acked() > acked || is_read_only && recorder.look(|history| has_refusal(history, since))
        })?;
        if is_served {
            // A change that it left behind could commit after the final scan, which counts as the last state.
            self.wait_for(REACTION, |runner| !runner.system.recorder().is_calling(PROBE))?;
        }

        if let Some(probe) = probe {
            self.system.lab.world.kill(probe);
        }
        if is_served {
            return Ok(None);
        }

        let mut seen = self.who_leads();
        for (host, refusals) in self.wrong_keys() {
            if wrong_keys.get(&host) != Some(&refusals) {
                seen += &format!(", and {host} refuses the mount's access keys");
            }
        }
        Ok(Some(Wait::new("a client", "an answer", seen)))
    }

    /// Whether the workload's root is below a mount that takes no writes.
    fn is_root_read_only(&self) -> bool {
        let root = format!("{}/", self.scenario.spec.workload.root);
        let holds_root = |mount: &Mount| root.starts_with(&format!("{}/", mount.path().trim_end_matches('/')));

        self.scenario.dataset.spec.mounts.iter().any(|mount| holds_root(mount) && !is_writable(mount))
    }

    fn settle(&mut self) -> Result<(), End> {
        self.enter(Phase::Settle);
        self.system.workload.stop();
        self.system.recorder().pod_writes.close();

        // L2 reports an operation that is still open then.
        self.wait_for(self.bounds().operation + RESPONSE, |runner| {
            let workload = &runner.system.workload;
            workload.open() == 0 && workload.running() == 0 && workload.recorder().pod_writes.is_idle()
        })?;

        if self.scenario.is_storm() {
            self.recover(&[Check::Delivered])?;
        }
        self.recover(&[Check::Persisted])?;
        self.note_unscanned_state();
        self.recover(&[Check::Scan])?;
        self.recover(&[Check::Space])?;
        self.outlast_timers()?;
        self.recover(&self.last_checks())?;

        self.leave();
        Ok(())
    }

    /// What must hold, all at once, when the load has ended.
    fn last_checks(&self) -> Vec<Check> {
        let spec = &self.scenario.spec;
        let mut checks = vec![Check::Masters, Check::Equal, Check::Objects];

        // It was excused, and the quorum has come back since.
        if self.system.recovery.no_quorum && !self.core.is_out() {
            checks.push(Check::Together);
        }
        if spec.verdict != ExpectedVerdict::ByBudget {
            return checks;
        }

        if self.scenario.is_storm() && spec.kubernetes.is_some() {
            checks.push(Check::Status);
        }
        // Masters that share a journal leave that to ZooKeeper.
        if spec.tachyon.is_none() {
            checks.push(Check::Redirects);
        }
        checks.push(Check::Rest);
        checks
    }
}

/// The operations that began since then, the latest first.
fn recent(history: &[Operation], since: SimTime) -> impl Iterator<Item = &Operation> {
    history.iter().rev().take_while(move |op| op.invoked >= since)
}

/// Whether a change was refused since then because its mount is read-only.
fn has_refusal(history: &[Operation], since: SimTime) -> bool {
    recent(history, since).any(|op| op.call.changes() && op.answer() == Some(&Answer::Refused(Refusal::ReadOnly)))
}

/// Whether a file was completed since then that nobody has begun to remove or replace.
fn leaves_a_file(history: &[Operation], since: SimTime) -> bool {
    for write in recent(history, since).filter(|op| op.acked_change()) {
        let Call::Complete { path, .. } = &write.call else { continue };

        let creates = |op: &&Operation| {
            let is_earlier = op.acked_change() && op.invoked < write.invoked;
            is_earlier && matches!(&op.call, Call::Create { path: made } if made == path)
        };
        let created = recent(history, since).find(creates).map_or(since, |op| op.invoked);

        let removes = |op: &Operation| match &op.call {
            Call::Delete { path: removed, .. } => within(path, removed),
            Call::Rename { to, .. } => within(path, to),
            _ => false,
        };
        // A removal that ended before the file was created is of an earlier file.
        if !recent(history, since).any(|op| removes(op) && op.returned().is_none_or(|at| at > created)) {
            return true;
        }
    }
    false
}
