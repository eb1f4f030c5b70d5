//! The phases of a run.

use std::time::Duration;

use super::{End, Story};
use crate::base::{SimTime, sometimes};
use crate::kube::fluid::api::Mount;
use crate::oracle::cluster::{BACK_OFF_MAX, PODS_CONVERGE, PODS_GO};
use crate::oracle::fault_ledger::Effect;
use crate::oracle::history::PROBE;
use crate::oracle::model::within;
use crate::oracle::{Answer, Call, Due, Operation, Reason, Refusal};
use crate::sim::outcome::Phase;
use crate::sim::scenario::mounts::is_writable;
use crate::sim::scenario::target::Role;
use crate::sim::scenario::{ExpectedVerdict, Fault, Target};
use crate::sim::workload::Program;
use crate::stack::observe::Role as Raft;

/// A cluster must form within this: the longest election of Alluxio's defaults twice, safe mode, and some more.
const FORMS_WITHIN: Duration = Duration::from_secs(120);
/// After the heal the cluster must come back together within this. What is promised is the oracles' to judge; this only
/// bounds the waiting.
const CONVERGES_WITHIN: Duration = Duration::from_secs(180);
/// The clients get this long to have changes acknowledged again.
const SERVES_WITHIN: Duration = Duration::from_secs(60);
/// As many of the load's changes acknowledged after the heal show that the cluster serves.
const SERVED: u64 = 5;
/// Operations still open when the load ends get as long as the oracles give them, and so much more.
const SETTLES_AFTER: Duration = Duration::from_secs(30);

impl Story<'_> {
    /// Runs all phases.
    pub(super) fn tell(&mut self) -> Result<(), End> {
        if let Err(end) = self.boot() {
            return Err(match self.prompt.take() {
                Some(prompt) => self.look_around(prompt, end),
                None => end,
            });
        }
        self.enter(Phase::Safety);
        self.workload.start();
        self.keep_clients_up();
        match self.prompt.take() {
            Some(prompt) => self.prompted(prompt)?,
            None => self.steps()?,
        }
        self.advance(self.now() + self.scenario.spec.workload.tail.0)?;
        self.heal()?;
        if self.torn_down() {
            return self.clean_up();
        }
        self.converge()?;
        self.bootstrap_again()?;
        self.serve()?;
        self.settle()
    }

    pub(super) fn boot(&mut self) -> Result<(), End> {
        self.enter(Phase::Boot);
        let mut jitter = self.seed.stream("boot", 0);
        self.restarts = self.cluster.boot_order(&mut jitter);
        self.look();
        if self.cluster.kubernetes.is_some() {
            return self.boot_kubernetes();
        }
        let workers = self.cluster.of(Role::Worker).count();
        let formed = self.wait_for(FORMS_WITHIN, |story| {
            let leader = story.watch.leader().and_then(|leader| story.cluster.facts(leader));
            leader.is_some_and(|facts| facts.live_workers == workers && !facts.safe_mode)
        })?;
        if !formed {
            let leads = if self.watch.leader().is_some() { "a leader" } else { "no leader" };
            return Err(End::Stuck(format!("the cluster did not form within {FORMS_WITHIN:?}: {leads}")));
        }
        let mounted = self.workload.mount(&self.lab, &self.cluster, self.scenario);
        self.wait_for(FORMS_WITHIN, |_| mounted.is_done())?;
        let mounted = mounted.take().unwrap_or(Err("no answer".into()));
        mounted.map_err(|error| End::Stuck(format!("the dataset was not mounted: {error}")))
    }

    fn heal(&mut self) -> Result<(), End> {
        self.end_moments();
        self.enter(Phase::Heal);
        self.faults.heal_all(&self.lab, &mut self.cluster);
        self.restarts.clear();
        self.healed = Some(self.now());
        self.watch.look_afresh();
        self.core.heals();
        self.look();
        Ok(())
    }

    /// After a story that has taken everything down: what it made goes.
    fn clean_up(&mut self) -> Result<(), End> {
        self.enter(Phase::Settle);
        if self.had_a_cache() {
            let (wanted, now) = ("only a command deletes the dataset".into(), self.now());
            let instead = self.teardown().is_none().then(|| "it is gone".into());
            self.due.push(Due { step: None, wanted, instead, since: now, at: now, needs_core: false });
        }
        let backoff = self.faults.ledger.backoff_end().since(self.now());
        self.wait_for(CONVERGES_WITHIN + backoff, |story| {
            story.cluster.kubernetes.as_ref().is_none_or(|kubernetes| story.observers.resources.back(kubernetes))
        })?;
        self.leave();
        Ok(())
    }

    fn converge(&mut self) -> Result<(), End> {
        self.enter(Phase::Converge);
        let since = self.now();
        // What was deleted while nobody could hear of it goes now, and takes its time for it.
        let back_off = if self.cluster.kubernetes.is_some() { BACK_OFF_MAX } else { Duration::ZERO };
        let settled = |story: &mut Self| story.together() && !story.pods_leave();
        let within = CONVERGES_WITHIN + back_off;
        // The bound counts again from the end of a controller's pending back-off, and of an outage.
        if !self.wait_for(within, settled)?
            && self.faults.ledger.backoff_end() > since
            && self.wait_for((self.faults.ledger.backoff_end() + within).since(self.now()), settled)?
        {
            self.auditor.skip("L3", Reason::ControllerBackoff);
        }
        self.wait_for((self.core.last_end() + CONVERGES_WITHIN).since(self.now()), settled)?;
        // Fluid binds and mounts the dataset before clients can use it.
        if self.together() {
            self.arrive()?;
            self.wait_for(within, settled)?;
        }
        let together = self.together();
        let counted =
            self.watch.leader().and_then(|leader| self.cluster.facts(leader)).map_or(0, |facts| facts.live_workers);
        if together && counted > self.cluster.of(Role::Worker).count() {
            self.auditor.skip("L3", Reason::NotDue);
        }
        let instead = (!together).then(|| self.apart());
        self.recovered("the cluster is back together", since, instead);
        Ok(())
    }

    /// If the majority is lost for good and no file is left, deletes all master pods as an operator would. The checks after the heal then run on
    /// the new cluster.
    fn bootstrap_again(&mut self) -> Result<(), End> {
        let spec = &self.scenario.spec;
        let wants_a_file =
            spec.verdict == ExpectedVerdict::ByBudget && spec.workload.programs.contains(&Program::Rewrites);
        let stuck = |story: &Self| story.core.is_out() && !story.going_down();
        if !wants_a_file
            || spec.kubernetes.is_none()
            || self.cluster.of(Role::Master).len() < 2
            || !stuck(self)
            || self.has_a_file()
        {
            return Ok(());
        }
        self.masters_return()?;
        if stuck(self)
            && self.absent_master().is_none()
            && self.faults.ledger.journal_damage(SimTime::ZERO, self.now()).is_some()
        {
            self.outcome
                .notes
                .push("the majority and all files were lost for good, so the master pods were deleted".into());
            self.inject(&Fault::DeletePod(Target::Masters.into()));
            self.converge()?;
        }
        Ok(())
    }

    /// Notes whether something came about that is due after the heal, or what there was instead.
    pub(super) fn recovered(&mut self, wanted: &str, since: SimTime, instead: Option<String>) {
        let (wanted, at) = (wanted.to_owned(), self.now());
        self.due.push(Due { step: None, wanted, instead, since, at, needs_core: true });
    }

    /// A leader serves, all workers are registered, and every master has applied what the leader has committed.
    fn together(&self) -> bool {
        let Some(leader) = self.watch.leader().and_then(|leader| self.cluster.facts(leader)) else { return false };
        let workers = self.cluster.of(Role::Worker).count();
        let behind = |i| {
            let applied = self.cluster.facts(i).and_then(|facts| facts.applied);
            // A change may be on its way all the time: a follower may lag by a few.
            applied.map_or(0, |id| id.index) + 64 < leader.committed.map_or(0, |id| id.index)
        };
        self.all_count(leader.live_workers, workers) && !leader.safe_mode && !self.cluster.of(Role::Master).any(behind)
    }

    /// Whether the leader counts the workers, and nobody else. On Kubernetes one whose pod went to another node is counted until the
    /// masters miss it.
    fn all_count(&self, live: usize, workers: usize) -> bool {
        let moved = || {
            self.faults
                .ledger
                .entries
                .iter()
                .any(|entry| matches!(entry.effect, Effect::PodRemoved(_) | Effect::Reconfigured))
        };
        live == workers || live > workers && moved()
    }

    /// What keeps the cluster from being [`Self::together`], in words.
    fn apart(&self) -> String {
        let Some(leader) = self.watch.leader().and_then(|leader| self.cluster.facts(leader)) else {
            return self.who_leads();
        };
        let mut lacks = Vec::new();
        let workers = self.cluster.of(Role::Worker).count();
        if !self.all_count(leader.live_workers, workers) {
            lacks.push(format!("the leader counts {} of {workers} workers", leader.live_workers));
        }
        if leader.safe_mode {
            lacks.push("the leader is in safe mode".into());
        }
        let committed = leader.committed.map_or(0, |id| id.index);
        for master in self.cluster.of(Role::Master) {
            let applied = self.cluster.facts(master).and_then(|facts| facts.applied).map_or(0, |id| id.index);
            if !self.in_quorum(master) {
                lacks.push(format!("{} is not in the quorum", self.cluster.members[master].plan.name));
            } else if applied < committed {
                let name = &self.cluster.members[master].plan.name;
                lacks.push(format!("{name} has applied {applied} of {committed} changes"));
            } else if self.cluster.facts(master).is_some_and(|facts| !facts.may_vote)
                && self.cluster.programs().journal_host().is_none()
            {
                lacks.push(format!("{} does not vote", self.cluster.members[master].plan.name));
            }
        }
        lacks.join("; ")
    }

    pub(super) fn serve(&mut self) -> Result<(), End> {
        self.enter(Phase::Serve);
        let acked = |story: &Self| story.workload.recorder().acked();
        let (since, enough) = (self.now(), acked(self) + SERVED);
        let workload = &self.scenario.spec.workload;
        self.wait_for(SERVES_WITHIN, |story| story.workload.over() || !workload.writes() || acked(story) >= enough)?;
        let mut served = acked(self) >= enough;
        if !served {
            // A load that is over, or thinks for long, says nothing about the service: a change of our own does.
            let (probe, one_more) = (self.probe(), acked(self) + 1);
            // Below a read-only mount no change can succeed, but the refusal goes through the journal too.
            let below = |mount: &Mount| {
                format!("{}/", workload.root).starts_with(&format!("{}/", mount.path().trim_end_matches('/')))
            };
            let read_only = self.scenario.dataset.spec.mounts.iter().any(|mount| below(mount) && !is_writable(mount));
            let refusal =
                |op: &Operation| op.call.changes() && op.answer() == Some(&Answer::Refused(Refusal::ReadOnly));
            let refused = |story: &Self| {
                story.workload.recorder().look(|all| all.iter().rev().take_while(|op| op.invoked >= since).any(refusal))
            };
            served = self.wait_for(SERVES_WITHIN, |story| acked(story) >= one_more || read_only && refused(story))?;
            if served {
                // A change that it left behind could commit after the final scan, which counts as the last state.
                self.wait_for(SERVES_WITHIN, |story| !story.workload.recorder().is_calling(PROBE))?;
            }
            probe.into_iter().for_each(|probe| self.lab.world.kill(probe));
        }
        let instead = (!served).then(|| self.who_leads());
        self.recovered("changes are acknowledged again", since, instead);
        if workload.programs.iter().any(|program| matches!(program, Program::Reads | Program::Writes)) {
            // Lets each stall end with a call that is served.
            let failing =
                |story: &mut Self| story.workload.recorder().stalls.stalled(since, |name| name.starts_with("client-"));
            self.wait_for(SERVES_WITHIN, |story| !failing(story))?;
        }
        if served && workload.programs.contains(&Program::Rewrites) {
            // Leaves the audit a file even if faults kept the clients away until now.
            self.wait_for(SERVES_WITHIN, |story| story.workload.recorder().look(|all| leaves_a_file(all, since)))?;
        }
        Ok(())
    }

    fn settle(&mut self) -> Result<(), End> {
        self.enter(Phase::Settle);
        self.workload.stop();
        let within = self.bounds().operation + SETTLES_AFTER;
        self.wait_for(within, |story| story.workload.open() == 0 && story.workload.running() == 0)?;
        self.require_persisted()?;
        self.require_readable(within)?;
        let since = self.now();
        let equal = self.wait_for(CONVERGES_WITHIN, |story| story.equal() || story.core.is_out())? && self.equal();
        let instead = (!equal).then(|| self.apart());
        self.recovered("all masters vote and have applied the same entries", since, instead);
        self.arrive()?;
        self.masters_return()?;
        self.require_redirects()?;
        self.require_rest()?;
        self.leave();
        Ok(())
    }

    /// On Kubernetes: waits until all that should come to something has, or is late. What stands still costs no more than the
    /// time that it was promised.
    fn arrive(&mut self) -> Result<(), End> {
        let Some(healed) = self.healed.filter(|_| self.cluster.kubernetes.is_some()) else { return Ok(()) };
        // A run that was about to end is not over budget for this.
        let left = self.scenario.spec.limits.time.0.saturating_sub(self.now().elapsed());
        self.wait_for(left, |story| {
            let since = healed.max(story.faults.ledger.backoff_end()).max(story.core.last_end());
            story.observers.arrived(since, story.now())
        })?;
        Ok(())
    }

    /// Masters that have lost their journals may stay without a majority for good. That Kubernetes does not bring them back, or that they
    /// end again and again, is no such excuse.
    fn masters_return(&mut self) -> Result<(), End> {
        let by_budget = self.scenario.spec.verdict == ExpectedVerdict::ByBudget;
        // A written scenario may leave a master without a node on purpose.
        let commanded = self.faults.ledger.find(&Effect::Reconfigured, SimTime::ZERO, self.now()).is_some();
        let owed =
            (by_budget || !commanded) && self.cluster.kubernetes.is_some() && self.core.is_out() && !self.going_down();
        let Some(since) = self.healed.filter(|_| owed) else { return Ok(()) };
        // One pod goes, and the next one comes.
        let until = (since.max(self.faults.ledger.backoff_end()) + PODS_GO + PODS_CONVERGE).max(self.now());
        self.wait_for(until.since(self.now()), |story| story.absent_master().is_none())?;
        let (wanted, instead) = ("every master runs under its name".to_owned(), self.absent_master());
        if instead.is_some() {
            self.show("kubectl get pod -A -o wide")?;
            self.show("kubectl get events -A")?;
        }
        sometimes!(instead.is_none() && self.core.is_out(), MajorityLost);
        self.due.push(Due { step: None, wanted, instead, since, at: self.now(), needs_core: false });
        Ok(())
    }

    /// What Kubernetes still owes the first master that lacks something.
    fn absent_master(&self) -> Option<String> {
        let kubernetes = self.cluster.kubernetes.as_ref()?;
        self.cluster.of(Role::Master).find_map(|master| {
            let name = &self.cluster.members[master].plan.name;
            let runs = self.cluster.facts(master).is_some_and(|facts| facts.role != Raft::Down);
            if runs {
                (!kubernetes.finds(name)).then(|| format!("nobody finds {name}"))
            } else {
                Some(format!("{name} does not run"))
            }
        })
    }

    /// Every master has applied the same.
    fn equal(&self) -> bool {
        let shared = self.cluster.programs().journal_host().is_some();
        let mut applied = self
            .cluster
            .of(Role::Master)
            .map(|i| self.cluster.facts(i).filter(|facts| shared || facts.may_vote).and_then(|facts| facts.applied));
        let first = applied.next().flatten();
        first.is_some()
            && applied.all(|other| other == first)
            && self.cluster.of(Role::Master).all(|i| self.in_quorum(i))
    }

    fn in_quorum(&self, master: usize) -> bool {
        self.cluster.voters.iter().all(|set| set.contains(&master))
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
