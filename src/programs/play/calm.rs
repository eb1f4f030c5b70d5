//! On a real control plane, a run must end with the objects that it would have without its faults.
//!
//! After the boot, two copies of the simulation run without faults. Every run from that boot is then compared with
//! their ends.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, Lack, SEEDS_PER_BOOT, boot_of};
use stormglass_lab::base::SimTime;
use stormglass_lab::session::MOST_CUTS;
use stormglass_lab::sim::mistake;
use stormglass_programs_kube::{API_SERVER, CalmRuns, Cluster, Deletion, Snapshot, USER};

use super::Play;
use super::ahead::in_fork;
use super::changes::GRACE;
use crate::Verdict;
use crate::evidence::MustAct;
use crate::operator_log::OperatorLog;
use crate::worker::Order;

/// The objects of a calm run are final once they have not changed for this long.
const STEADY: Duration = Duration::from_secs(10);
/// The same work of an operator comes within this time in two runs.
const JITTER: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_secs(1);

const CLAIM: &str = "the objects ended as without faults";

/// What a simulation knows of the runs without faults.
#[derive(Default)]
pub(super) enum Calm {
    #[default]
    Unknown,
    /// It is such a run itself.
    Own(OwnRun),
    Known(Box<Known>),
    Failed(NoEnd),
}

#[derive(Default)]
pub(super) struct OwnRun {
    /// The second run has other revisions than the first, and it looks at what the operator would do with more time.
    is_second: bool,
    has_reached_checks: Cell<bool>,
    /// What the operator would have deleted without the next change, each after the time of that change.
    pub pending: RefCell<Vec<(SimTime, Deletion)>>,
    warnings: RefCell<Vec<String>>,
}

impl OwnRun {
    /// The pending deletions that this run has not made in their time after all. Several forks may have shown the same one.
    fn overtaken(&self, end: &Snapshot) -> Vec<Deletion> {
        let mut all: Vec<Deletion> = Vec::new();

        for (stop, deletion) in self.pending.take() {
            let Some(at) = deletion.at else { continue };
            let is_same =
                |other: &Deletion| other.what == deletion.what && other.at.is_some_and(|own| at <= own + JITTER);

            if !end.has_deleted(&deletion.what, stop..=at + JITTER) && !all.iter().any(is_same) {
                all.push(deletion);
            }
        }
        all
    }

    /// Each run that is compared with this one shows the warning.
    pub fn warn(&self, warning: String) {
        self.warnings.borrow_mut().push(warning);
    }
}

pub(super) struct Known {
    runs: CalmRuns,
    pub warnings: Vec<String>,
    pub operator_log: OperatorLog,
}

/// What a run without faults tells the others.
#[derive(Serialize, Deserialize)]
struct End {
    objects: Snapshot,
    overtaken: Vec<Deletion>,
    warnings: Vec<String>,
    operator_log: OperatorLog,
}

/// Why a run without faults has no end to compare with.
#[derive(Serialize, Deserialize)]
pub(super) enum NoEnd {
    /// It has failed before its checks, with this message.
    Fails(String),
    /// The scenario has this mistake.
    Mistake(String),
    /// The machine is too slow or too small.
    CannotRun(String),
    /// It must start again with this cut of a spin loop.
    NeedsCut(u64),
}

impl Play<'_> {
    /// Call it after the boot, with any order of that boot.
    pub fn learn_calm_runs(&mut self, order: &Order) {
        let Some(plane) = &self.scenario.control_plane else { return };

        let first_seed = boot_of(order.seed) * SEEDS_PER_BOOT;
        let ends = self.calm_end(order, first_seed, false);
        let ends = ends.and_then(|first| Ok([first, self.calm_end(order, first_seed + 1, true)?]));

        self.calm = match ends {
            Ok([first, End { objects, overtaken, warnings, .. }]) => {
                let runs = CalmRuns { ends: [first.objects, objects], ignored: plane.ignore.clone(), overtaken };
                Calm::Known(Box::new(Known { runs, warnings, operator_log: first.operator_log }))
            }
            Err(why) => Calm::Failed(why),
        };
        self.kernel().limit_real_time(order.timeout);
    }

    fn calm_end(&mut self, order: &Order, seed: u64, is_second: bool) -> Result<End, NoEnd> {
        let mut order = Order {
            seed,
            steps: None,
            must_act: MustAct::Nothing,
            recorded: None,
            is_canary: false,
            has_storm: false,
            variation: None,
            small: None,
            ext4_attempt: None,
            ..order.clone()
        };

        for _ in 0..MOST_CUTS {
            let kernel = self.kernel();
            kernel.limit_real_time(order.timeout);

            match in_fork(&kernel, || self.run_calmly(&order, is_second)).map_err(NoEnd::CannotRun)? {
                Err(NoEnd::NeedsCut(cut)) => order.cuts.push(cut),
                end => return end,
            }
        }
        Err(NoEnd::CannotRun(format!("it needs more than {MOST_CUTS} cuts of spin loops")))
    }

    fn run_calmly(&mut self, order: &Order, is_second: bool) -> Result<End, NoEnd> {
        self.calm = Calm::Own(OwnRun { is_second, ..OwnRun::default() });
        self.session.cut(&order.cuts);

        let failure = self.run(order, &mut |_, _| {}).err();
        let Calm::Own(own) = std::mem::take(&mut self.calm) else { unreachable!("a run does not replace it") };
        let objects = self.stage.cluster().and_then(Cluster::snapshot).unwrap_or_default();
        let end = End {
            overtaken: own.overtaken(&objects),
            objects,
            warnings: own.warnings.take(),
            operator_log: self.operator_log(),
        };
        let Some(panic) = failure else { return Ok(end) };

        let outcome = self.conclude(order, Some(&panic));
        match (outcome.answer.needed_cut, outcome.verdict) {
            (Some(cut), _) => Err(NoEnd::NeedsCut(cut)),
            (None, Verdict::BadInput) => Err(NoEnd::Mistake(outcome.message)),
            (None, Verdict::OverBudget) => Err(NoEnd::CannotRun(outcome.message)),
            // A check may rely on a written fault, as one does that expects a new leader.
            (None, _) if own.has_reached_checks.get() => Ok(end),
            (None, _) => Err(NoEnd::Fails(outcome.message)),
        }
    }

    /// Call it just before the load.
    pub(super) fn prepare_comparison(&self) {
        let sim = &self.session.sim;
        let has_commands =
            self.scenario.script.is_some() || self.scenario.storm.as_ref().is_some_and(|own| !own.commands.is_empty());

        match (&self.calm, self.stage.cluster().and_then(Cluster::user)) {
            (Calm::Own(OwnRun { is_second: true, .. }), Some(user)) => {
                sim.run_on(USER, async move { user.shift_revisions().await });
                if let Some(changes) = self.stage.changes.get() {
                    changes.makes_stops.set(true);
                }
            }
            (Calm::Failed(NoEnd::Mistake(why)), _) if !has_commands => mistake(why),
            _ => {}
        }
    }

    /// In a run without faults, the objects come to rest before the checks, since one of those may end the run.
    pub(super) fn settle_calm_run(&self) {
        let (Calm::Own(own), Some(cluster)) = (&self.calm, self.stage.cluster()) else { return };
        self.await_steady_objects(cluster);

        if let Some(last) = self.scenario.changes().last().filter(|last| own.is_second && !last.action.is_wait()) {
            let before = cluster.snapshot().unwrap_or_default();
            self.session.sim.run_for(GRACE);

            if let Some(work) = self.work_between(&before, &cluster.snapshot().unwrap_or_default()) {
                own.warn(format!(
                    "the operator had not finished {} when a run without faults ended: with more time, it {work}, so \
                     that is not compared; add a `wait` after that change",
                    last.name
                ));
            }
        }
        own.has_reached_checks.set(true);
    }

    /// None if this run has done what the calm runs have not.
    fn comparable(&self, now: &Snapshot) -> Option<&CalmRuns> {
        self.calm_runs().filter(|calm| self.scenario.tests.is_none() && calm.has_same_writes(now))
    }

    /// None after a step's command, which the calm runs lack.
    fn calm_runs(&self) -> Option<&CalmRuns> {
        let Calm::Known(calm) = &self.calm else { return None };
        (!self.stage.has_run_commands.get()).then_some(&calm.runs)
    }

    fn report_objects(&self, finding: Finding) {
        self.session.sim.report(Failure::on(API_SERVER, FailureKind::Violation, Evidence::Finding(finding)));
    }

    /// A lost volume says more than the pod that then is not ready, so call it before the wait for the pods too.
    pub(super) fn judge_deletions(&self) {
        let Some(now) = self.stage.cluster().and_then(Cluster::snapshot) else { return };
        let deletions = match self.scenario.tests {
            Some(_) => self.calm_runs().map(|calm| calm.deletions_of_kept(&now)),
            None => self.comparable(&now).map(|calm| calm.extra_deletions(&now)),
        };

        // The report returns only for a known bug.
        for deletion in deletions.unwrap_or_default() {
            let mut text = format!("has {} more often than without faults", deletion.what);
            if let Some((pod, at)) = deletion.author.as_ref().zip(deletion.at) {
                text += &format!("\n  `{pod}` deleted it at {at:.3}");
            }

            self.harm_at.set(deletion.at);
            self.report_objects(Finding::new(deletion.what.finding(), text));
            self.harm_at.take();
        }
    }

    /// Lets time pass until the objects are those of the calm runs.
    pub(super) fn judge_objects(&self) {
        let sim = &self.session.sim;
        let Some(cluster) = self.stage.cluster() else { return };

        match &self.calm {
            Calm::Unknown => return,
            Calm::Own(_) if self.scenario.checks.is_empty() => return,
            Calm::Own(_) => return self.await_steady_objects(cluster),
            // The commands may be what the checks need.
            Calm::Failed(NoEnd::Fails(_) | NoEnd::Mistake(_)) if self.stage.has_run_commands.get() => {}
            Calm::Failed(NoEnd::Fails(why)) => {
                let text = format!("has no objects to compare with, since the run without faults fails\n  {why}");
                return self.report_objects(Finding::new("the run without faults fails", text));
            }
            Calm::Failed(NoEnd::Mistake(why)) => mistake(why),
            Calm::Failed(NoEnd::CannotRun(why)) => {
                let lack = Lack::required(format!("the run without faults did not end: {why}"));
                return sim.reporter().note_covered(|covered| covered.claim(CLAIM, false, lack));
            }
            Calm::Failed(NoEnd::NeedsCut(_)) | Calm::Known(_) => {}
        }
        self.judge_activity(cluster);

        let difference = || {
            let now = cluster.snapshot()?;
            self.comparable(&now)?.difference(&now)
        };
        let mut wait = self.begin_wait();

        self.judge_deletions();
        while let Some(found) = difference() {
            if self.has_run_out(&mut wait, &|| difference().map(|own| own.diff)) {
                let advice = format!("{}; `control_plane.ignore` takes what may differ", wait.time_given());
                let text = format!("has other objects (+) than without faults (-)\n  {}\n  {advice}", found.diff);

                let name = format!("{} differ from the calm run", found.resource);
                // A signature takes only words of letters and dots.
                let words = found.place.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty());
                let finding = Finding::new(format!("{name} in {}", Vec::from_iter(words).join(".")), text);
                self.report_objects(Finding { wider_name: Some(name), ..finding });
                break;
            }

            sim.run_for(POLL);
            self.judge_deletions();
        }

        if cluster.stale_copies() > 0 {
            sim.reporter().count("deletions of what a stale view had made again", cluster.stale_copies());
        }
        let is_compared = cluster.snapshot().is_some_and(|now| self.comparable(&now).is_some());
        let why = match self.scenario.tests {
            Some(_) => "the tests run as often as the faults let them",
            None => "a step or a client has done what the run without faults has not",
        };
        let lack = Lack::optional(format!("the final objects, since {why}"));
        sim.reporter().note_covered(|covered| covered.claim(CLAIM, is_compared, lack));
    }

    /// An operator that does nothing ends with the same objects in every run.
    fn judge_activity(&self, cluster: &Cluster) {
        let activity = cluster.activity();
        if activity.callers.is_empty() && self.scenario.has_checks() {
            return;
        }

        let advice = match activity.refusals.first() {
            Some(refused) => refused.to_string(),
            None => "give the operator a custom resource, and `changes`".into(),
        };
        let lack = if self.scenario.has_checks() {
            Lack::optional(format!("an operator, since no pod has written to the API; {advice}"))
        } else {
            Lack::required(format!("no pod has written to the API; {advice}"))
        };

        let has_written = activity.has_acted;
        self.session
            .sim
            .reporter()
            .note_covered(|covered| covered.require("a pod wrote to the API", has_written, lack));
    }

    /// An object that never comes to rest differs between the calm runs, and so is not compared.
    fn await_steady_objects(&self, cluster: &Cluster) {
        let sim = &self.session.sim;
        let deadline = sim.now() + 6 * STEADY;

        let mut before = cluster.snapshot().unwrap_or_default();
        while sim.now() < deadline {
            sim.run_for(STEADY);
            if std::mem::replace(&mut before, cluster.snapshot().unwrap_or_default()).has_same_objects(&before) {
                return;
            }
        }
    }
}
