//! On a real control plane, a run must end with the objects that it would have without its faults.
//!
//! After the boot, two copies of the simulation run without faults. Every run from that boot is then compared with
//! their ends.

use std::cell::Cell;
use std::fmt::Display;
use std::io::{BufRead, BufReader, Write};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use stormglass_cluster::{API_SERVER, CalmRuns, Cluster, Snapshot};
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, Lack, Reporting, Staging};
use stormglass_lab::erased;
use stormglass_lab::session::MOST_CUTS;
use stormglass_lab::sim::mistake;

use super::{Play, SEEDS_PER_BOOT, boot_of};
use crate::Verdict;
use crate::evidence::MustAct;
use crate::worker::Order;

/// The objects of a calm run are final once they have not changed for this long.
const STEADY: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_secs(1);

const CLAIM: &str = "the objects ended as without faults";

/// What a simulation knows of the runs without faults.
#[derive(Default)]
pub(super) enum Calm {
    #[default]
    Unknown,
    /// It is such a run itself.
    Own {
        has_reached_checks: Cell<bool>,
    },
    Known(Box<CalmRuns>),
    Failed(NoEnd),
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

impl NoEnd {
    fn of_machine(why: impl Display) -> Self {
        Self::CannotRun(why.to_string())
    }
}

impl Play<'_> {
    /// Call it after the boot, with any order of that boot.
    pub fn learn_calm_runs(&mut self, order: &Order) {
        let Some(plane) = &self.scenario.control_plane else { return };

        let first_seed = boot_of(order.seed) * SEEDS_PER_BOOT;
        let ends =
            self.calm_end(order, first_seed).and_then(|first| Ok([first, self.calm_end(order, first_seed + 1)?]));

        self.calm = match ends {
            Ok(ends) => Calm::Known(Box::new(CalmRuns { ends, ignored: plane.ignore.clone(), overtaken: Vec::new() })),
            Err(why) => Calm::Failed(why),
        };
        self.kernel().limit_real_time(order.timeout);
    }

    fn calm_end(&mut self, order: &Order, seed: u64) -> Result<Snapshot, NoEnd> {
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
            match self.run_in_fork(&order) {
                Err(NoEnd::NeedsCut(cut)) => order.cuts.push(cut),
                end => return end,
            }
        }
        Err(NoEnd::of_machine(format!("it needs more than {MOST_CUTS} cuts of spin loops")))
    }

    #[expect(clippy::disallowed_methods, reason = "the pipe must be read while this thread waits for the copy")]
    fn run_in_fork(&mut self, order: &Order) -> Result<Snapshot, NoEnd> {
        let (reader, mut writer) = std::io::pipe().map_err(NoEnd::of_machine)?;
        let reading = std::thread::spawn(move || BufReader::new(reader).lines().next());

        self.kernel().limit_real_time(order.timeout);
        match self.kernel().fork().map_err(NoEnd::of_machine)? {
            Some(status) if status.success() => drop(writer),
            Some(status) => return Err(NoEnd::of_machine(format!("its fork ended with {status}"))),
            None => {
                let has_answered = writeln!(writer, "{}", json!(self.run_calmly(order))).is_ok();
                // The executables end with this process.
                std::process::exit(i32::from(!has_answered));
            }
        }

        let line = reading.join().ok().flatten().and_then(Result::ok);
        let line = line.ok_or_else(|| NoEnd::of_machine("its fork gave no answer"))?;
        erased::from_json(&line).map_err(NoEnd::of_machine)?
    }

    fn run_calmly(&mut self, order: &Order) -> Result<Snapshot, NoEnd> {
        self.calm = Calm::Own { has_reached_checks: Cell::new(false) };
        self.session.cut(&order.cuts);

        let failure = self.run(order, &mut |_, _| {}).err();
        let end = self.stage.cluster().and_then(Cluster::snapshot).unwrap_or_default();
        let Some(panic) = failure else { return Ok(end) };

        let has_reached_checks = matches!(&self.calm, Calm::Own { has_reached_checks } if has_reached_checks.get());
        let outcome = self.conclude(order, Some(&panic));
        match (outcome.answer.needed_cut, outcome.verdict) {
            (Some(cut), _) => Err(NoEnd::NeedsCut(cut)),
            (None, Verdict::BadInput) => Err(NoEnd::Mistake(outcome.message)),
            (None, Verdict::OverBudget) => Err(NoEnd::CannotRun(outcome.message)),
            // A check may rely on a written fault, as one does that expects a new leader.
            (None, _) if has_reached_checks => Ok(end),
            (None, _) => Err(NoEnd::Fails(outcome.message)),
        }
    }

    /// In a run without faults, the objects come to rest before the checks, since one of those may end the run.
    pub(super) fn settle_calm_run(&self) {
        if let (Calm::Own { has_reached_checks }, Some(cluster)) = (&self.calm, self.stage.cluster()) {
            self.await_steady_objects(cluster);
            has_reached_checks.set(true);
        }
    }

    /// None if this run has done what the calm runs have not.
    fn comparable(&self, now: &Snapshot) -> Option<&CalmRuns> {
        let Calm::Known(calm) = &self.calm else { return None };
        Some(&**calm).filter(|calm| !self.stage.has_run_commands.get() && calm.has_same_writes(now))
    }

    fn report_objects(&self, kind: FailureKind, name: String, text: String) {
        self.session.sim.report(Failure::on(API_SERVER, kind, Evidence::Finding(Finding::new(name, text))));
    }

    /// A lost volume says more than the pod that then is not ready, so call it before the wait for the pods too.
    pub(super) fn judge_deletions(&self) {
        let Some(cluster) = self.stage.cluster() else { return };

        if let Some(now) = cluster.snapshot() {
            self.judge_deletions_in(&now);
        }
    }

    fn judge_deletions_in(&self, now: &Snapshot) {
        for deletion in self.comparable(now).map(|calm| calm.extra_deletions(now)).unwrap_or_default() {
            let text = format!("has {} more often than without faults", deletion.what);
            self.report_objects(FailureKind::Violation, deletion.what.finding(), text);
        }
    }

    /// Lets time pass until the objects are those of the calm runs.
    pub(super) fn judge_objects(&self) {
        let sim = &self.session.sim;
        let Some(cluster) = self.stage.cluster() else { return };

        match &self.calm {
            Calm::Unknown => return,
            Calm::Own { .. } if self.scenario.checks.is_empty() => return,
            Calm::Own { .. } => return self.await_steady_objects(cluster),
            // The commands may be what the checks need.
            Calm::Failed(NoEnd::Fails(_) | NoEnd::Mistake(_)) if self.stage.has_run_commands.get() => {}
            Calm::Failed(NoEnd::Fails(why)) => {
                let text = format!("has no objects to compare with, since the run without faults fails\n  {why}");
                return self.report_objects(FailureKind::Violation, "the run without faults fails".into(), text);
            }
            Calm::Failed(NoEnd::Mistake(why)) => mistake(why),
            Calm::Failed(NoEnd::CannotRun(why)) => {
                let lack = Lack::required(format!("the run without faults did not end: {why}"));
                return sim.reporter().note_covered(|covered| covered.claim(CLAIM, false, lack));
            }
            Calm::Failed(NoEnd::NeedsCut(_)) | Calm::Known(_) => {}
        }
        self.judge_activity(cluster);

        let within = self.stage.ready_within();
        let deadline = sim.now() + within;
        let is_compared = loop {
            let now = cluster.snapshot().unwrap_or_default();
            self.judge_deletions_in(&now);

            let Some(calm) = self.comparable(&now) else { break false };
            let Some(difference) = calm.difference(&now) else { break true };

            if sim.now() >= deadline {
                let advice =
                    format!("they had {within:?} without a fault; `control_plane.ignore` takes what may differ");
                let text = format!("has other objects (+) than without faults (-)\n  {}\n  {advice}", difference.diff);
                self.report_objects(
                    FailureKind::Violation,
                    format!("{} differ from the calm run", difference.resource),
                    text,
                );
                break true;
            }
            sim.run_for(POLL);
        };

        let lack =
            Lack::optional("the final objects, since a step or a client has done what the run without faults has not");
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
