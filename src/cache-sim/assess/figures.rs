//! What the runs of each failure add up to. The fields are those of `assess --format json`.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;

use super::known_losses::{self, KnownLoss};
use super::{Failure, Setup, conclusion, upstream, why_lost};
use crate::deployment::kubernetes::{DRAIN_HELD_UP, MASTER_NOT_EVICTED, WORKER_NOT_EVICTED, quoted_error};
use crate::driver::Rules;
use crate::oracle::restored::RestoredFiles;
use crate::oracle::{LossKind, Verdict};
use crate::outcome::Outcome;
use crate::outcome::outage::{Access, Outage, Spread};
use crate::scenario::profile::{LostClose, Profile};

/// So many files are named of each fate in a restore.
const FILES_NAMED: usize = 3;

/// All figures.
#[derive(Debug, Serialize)]
pub struct Assessment {
    /// Where they come from.
    pub method: &'static str,
    /// The assessed one, then the one that it is compared with. With `--upstream`, that is its model.
    pub configurations: Vec<Configuration>,
    /// With `--fail-on data-loss`: the known losses of the assessed configuration that `--known` does not list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unaccepted_losses: Vec<String>,
}

/// One set of manifests.
#[derive(Debug, Serialize)]
pub struct Configuration {
    pub files: Vec<String>,
    /// Whether real Alluxio ran, and not the model.
    pub real: bool,
    pub conclusion: Vec<String>,
    /// The losses of the real release that the runs do not show. The conclusion names them too.
    pub known_losses: Vec<KnownLoss>,
    /// Whether the model of this runtime was held against recordings of the real one.
    pub calibrated: bool,
    pub assumptions: Vec<String>,
    pub failures: Vec<Row>,
}

/// One failure of one configuration.
#[derive(Debug, Default, Serialize)]
pub struct Row {
    pub name: String,
    pub about: String,
    /// Why it was not run.
    pub skipped: Option<&'static str>,
    /// The runs that count: they ended, and their fault had an effect.
    pub runs: usize,
    /// Cold reads, which ask a master to open their file.
    pub reads: Option<Spread>,
    /// Reads of a file whose metadata the client has cached.
    pub warm_reads: Option<Spread>,
    pub writes: Option<Spread>,
    /// Each run's longest stall of reads, and of writes.
    pub read_stalls_ms: Vec<u64>,
    pub write_stalls_ms: Vec<u64>,
    pub warm_read_stalls_ms: Vec<u64>,
    pub losses: Vec<Lost>,
    /// What else explains the figures.
    pub notes: Vec<String>,
    /// Known upstream hazards that a run met.
    pub hazards: BTreeSet<String>,
    /// The command that replays the run with the longest stall.
    pub replay: Option<String>,
    /// Runs that violated an invariant, or that measured nothing.
    pub problems: Vec<Problem>,
    /// Limits of the command line that it exceeds.
    pub exceeded: Vec<Problem>,
}

/// Data of one kind that runs lost.
#[derive(Debug, Serialize)]
pub struct Lost {
    pub kind: LossKind,
    pub runs: usize,
    /// What the worst run lost.
    pub worst: String,
    /// The setting that allowed it.
    pub cause: String,
    /// What a restore did to the files of the worst run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoredFiles>,
    pub replay: String,
}

/// Something that fails the assessment.
#[derive(Debug, Serialize)]
pub struct Problem {
    /// Decides the exit code.
    #[serde(with = "crate::oracle::verdict")]
    pub verdict: Verdict,
    pub what: String,
    pub replay: String,
}

/// What the command line does not accept.
#[derive(Debug, Default, Clone, Copy)]
pub struct Limits {
    pub outage: Option<Duration>,
    pub no_loss: bool,
}

impl Configuration {
    pub fn new(setup: &Setup, failures: Vec<Row>) -> Self {
        if setup.is_real() {
            return Self::of_real_alluxio(setup, failures);
        }

        let profile = setup.scenario.profile();
        let mut conclusion = conclusion::of(&failures, setup.scenario.spec.workload.writes(), "The model");
        let known_losses = known_losses::of(setup, &failures);
        conclusion.extend(known_losses::lines(profile, &known_losses));
        if let Some(why) = setup.scenario.runtime.journal_on_no_volume()
            && !conclusion.iter().any(|line| line.contains(&why))
        {
            conclusion.push(format!("{why}."));
        }
        conclusion.extend(setup.recovery_obstacles());
        conclusion.extend(setup.warnings.iter().cloned());
        conclusion.extend(setup.idle_timers.clone());
        conclusion.extend(setup.scenario.ignored_properties().map(|note| format!("These properties are {note}.")));
        conclusion.extend(setup.scenario.assumed_election_timeout());
        let objects = setup.scenario.objects();
        let mut tags = objects.iter().filter_map(|object| object["spec"]["alluxioVersion"]["imageTag"].as_str());
        let calibrated = profile == Some(Profile::Alluxio29) && tags.all(|tag| tag.contains("2.9"));
        conclusion.push(String::from(match profile {
            Some(Profile::Alluxio29) if !calibrated => {
                "These figures are not calibrated: they are those of Alluxio 2.9, and `alluxioVersion` names another."
            }
            Some(Profile::Alluxio29) => {
                "The time of a failover of masters or workers is calibrated against real Alluxio 2.9.0, on a slow machine. \
                 Kubernetes and the under-stores are not, and FUSE only against a simulated run of it."
            }
            Some(Profile::Alluxio27) => {
                "These figures are not calibrated: they use the timers of Alluxio 2.9 for Alluxio 2.7."
            }
            Some(Profile::GooseFs) => {
                "These figures are not calibrated: they use the timers of Alluxio 2.9 for GooseFS."
            }
            None => "These figures are not calibrated: they are those of our own cache, and no JindoFS was measured.",
        }));
        let (files, assumptions) = (setup.files.clone(), setup.assumptions.clone());
        Self { files, real: false, conclusion, known_losses, calibrated, assumptions, failures }
    }

    fn of_real_alluxio(setup: &Setup, failures: Vec<Row>) -> Self {
        let mut conclusion = conclusion::of(&failures, setup.scenario.spec.workload.writes(), "Real Alluxio");
        conclusion.extend(setup.warnings.iter().cloned());

        Self {
            files: setup.files.clone(),
            real: true,
            conclusion,
            known_losses: Vec::new(),
            calibrated: false,
            assumptions: setup.assumptions.clone(),
            failures,
        }
    }
}

impl Assessment {
    pub fn new(configurations: Vec<Configuration>) -> Self {
        let of_model = "These figures come from Stormglass's model of the cache, Kubernetes and Fluid; no upstream code runs. An outage is \
                      the longest time in a run for which one client's reads, or its writes, were not served. A cold read asks a \
                      master to open its file, and a warm one has cached the answer.";
        let of_both = "The rows `real` come from real Alluxio on the simulated kernel, and the rows `model` from Stormglass's \
                       model of it. Kubernetes and Fluid are models in both. An outage is the longest time in a run for which \
                       one client's reads, or its writes, were not served. A cold read asks a master to open its file, and a \
                       warm one has cached the answer.";

        let method = if configurations.iter().any(|own| own.real) { of_both } else { of_model };
        Self { method, configurations, unaccepted_losses: Vec::new() }
    }

    /// Lets the known losses of the real release fail the assessment, unless all their signatures are listed.
    pub fn refuse_known_losses(&mut self, listed: &BTreeSet<String>) {
        // With `--upstream`, the model's configuration has them.
        let Some(assessed) = self.configurations.iter().find(|own| !own.real) else { return };

        for loss in &assessed.known_losses {
            if loss.bugs.is_empty() {
                self.unaccepted_losses.push(format!("{} Only another setting prevents that.", loss.what));
            } else if !loss.bugs.iter().all(|bug| listed.contains(*bug)) {
                let signatures = loss.bugs.join(", ");
                self.unaccepted_losses.push(format!("{} To accept that, list in --known: {signatures}", loss.what));
            }
        }
    }

    /// What reports call each configuration, if there are several.
    pub fn labels(&self) -> [&'static str; 2] {
        match &self.configurations[..] {
            [first, _] if first.real => ["real", "model"],
            [_, _] => ["A", "B"],
            _ => ["", ""],
        }
    }

    /// The code of the most severe problem, or 0.
    pub fn exit_code(&self) -> u8 {
        let rows = self.configurations.iter().flat_map(|configuration| &configuration.failures);
        let of_runs = rows.flat_map(Row::failures).map(|problem| problem.verdict);
        let of_known_losses = self.unaccepted_losses.iter().map(|_| Verdict::DataLoss);
        Rules::CACHE.most_severe(of_runs.chain(of_known_losses)).exit_code()
    }
}

impl Row {
    /// Adds up the runs of a failure. `program` is how this program was called.
    pub fn of(setup: &Setup, failure: &Failure, outcomes: &[&Outcome], limits: Limits, program: &str) -> Self {
        let mut row = Self {
            name: failure.name.clone(),
            about: failure.about.clone(),
            skipped: setup.lacks(failure),
            ..Self::default()
        };
        // A budget that holds up a drain, and a warm cache that needs no under-store, are results too.
        let may_miss = [Failure::STORM, Failure::STORE_OUTAGE].contains(&&*failure.name);
        let is_held_up = |outcome: &Outcome| outcome.notes.iter().any(|note| note == DRAIN_HELD_UP);
        let struck =
            |outcome: &Outcome| may_miss || is_held_up(outcome) || outcome.faults.iter().any(|fault| fault.effects > 0);
        let ended = |outcome: &Outcome| {
            !matches!(outcome.verdict, Verdict::Vacuous | Verdict::OverBudget) && !outcome.phases.is_empty()
        };
        let counted: Vec<&Outcome> =
            outcomes.iter().copied().filter(|outcome| struck(outcome) && ended(outcome)).collect();
        for outcome in outcomes.iter().filter(|outcome| !outcome.as_declared()) {
            let found = outcome.violations.first().map_or_else(|| outcome.verdict.to_string(), ToString::to_string);
            let what = match quoted_error(outcome) {
                Some(error) if error != found => format!("{found}; {error}"),
                _ => found,
            };
            row.problems.push(Problem { verdict: outcome.verdict, what, replay: outcome.reproduce(program) });
        }
        if let Some(first) = outcomes.first().filter(|_| counted.is_empty() && row.problems.is_empty()) {
            let what = "the failure had no effect in any run".into();
            row.problems.push(Problem { verdict: Verdict::Vacuous, what, replay: first.reproduce(program) });
        }
        // The pod whose FUSE process is killed makes no warm reads, and those of other clients would say nothing of it.
        // The same goes for writes, if that pod makes none.
        let is_measured = |access| match access {
            _ if failure.name != Failure::FUSE_CRASH => true,
            Access::Read => true,
            Access::Write => setup.pod_writes(),
            Access::WarmRead => false,
        };
        let outages = |access| {
            counted.iter().filter_map(move |outcome| Outage::of(outcome, access).filter(|_| is_measured(access)))
        };
        let kinds = [Access::Read, Access::Write, Access::WarmRead];
        [row.reads, row.writes, row.warm_reads] = kinds.map(|access| Spread::of(outages(access)));
        [row.read_stalls_ms, row.write_stalls_ms, row.warm_read_stalls_ms] =
            kinds.map(|access| outages(access).map(|outage| outage.longest_stall_ms).collect());
        for (what, stalls) in [("cold reads", &row.read_stalls_ms), ("writes", &row.write_stalls_ms)] {
            row.notes.extend(
                conclusion::two_groups(stalls).map(|groups| format!("the stalls of {what} fall into {groups}")),
            );
        }
        if failure.name == Failure::STORM && !setup.is_real() {
            row.notes.push("a storm runs our own cache, which fails over faster than upstream".into());
        }
        row.runs = counted.len();
        row.note_bugs(&counted);
        for note in [DRAIN_HELD_UP, MASTER_NOT_EVICTED, WORKER_NOT_EVICTED] {
            let runs = counted.iter().filter(|outcome| outcome.notes.iter().any(|own| own == note)).count();
            if runs > 0 {
                row.notes.push(format!("in {runs} of {} runs {note}", row.runs));
            }
        }
        for (access, calls) in [(Access::Read, "cold read"), (Access::Write, "write")] {
            let runs = counted.iter().filter(|outcome| Outage::is_unmeasured(outcome, access)).count();
            if runs > 0 {
                let total = row.runs;
                row.notes.push(format!(
                    "in {runs} of {total} runs no {calls} was made during the failure, so none was measured"
                ));
            }
        }
        if failure.name == Failure::FUSE_CRASH && row.reads.is_some_and(|reads| reads.unrecovered > 0) {
            row.notes.push(setup.why_mount_stays_dead().into());
        }
        row.hazards = counted
            .iter()
            .flat_map(|outcome| outcome.coverage.hazards())
            .map(|hazard| format!("{hazard}: {}", hazard.meaning()))
            .collect();
        row.losses = [LossKind::Metadata, LossKind::File]
            .into_iter()
            .filter_map(|kind| lost(setup, failure, kind, &counted, program))
            .collect();
        let badness = |outcome: &Outcome| {
            let outages = Access::ALL.into_iter().filter_map(|access| Outage::of(outcome, access));
            outages.map(|outage| (outage.unrecovered > 0, outage.longest_stall_ms)).max().unwrap_or_default()
        };
        let Some(worst) = counted.iter().max_by_key(|outcome| badness(outcome)) else { return row };
        let ((unrecovered, stall), replay) = (badness(worst), worst.reproduce(program));
        let stall = Duration::from_millis(stall);
        if let Some(most) = limits.outage.filter(|most| unrecovered || stall > *most) {
            let seen = if unrecovered {
                "a client did not recover".into()
            } else {
                format!("a client stalled for {stall:.1?}")
            };
            let what = format!("{seen}, and --max-outage is {most:?}");
            row.exceeded.push(Problem { verdict: Verdict::LivenessViolation, what, replay: replay.clone() });
        }
        if limits.outage.is_some() && !conclusion::has_stalls(&row) {
            let what = "no client made a call during the failure, so --max-outage cannot be checked".into();
            row.exceeded.push(Problem { verdict: Verdict::Vacuous, what, replay: replay.clone() });
        }
        // Without writers a journal holds nothing that the under-stores lack.
        for lost in row.losses.iter().filter(|_| limits.no_loss && setup.scenario.spec.workload.writes()) {
            let what = format!("data was lost in {} of {} runs, at worst {}", lost.runs, row.runs, lost.worst);
            row.exceeded.push(Problem { verdict: Verdict::DataLoss, what, replay: lost.replay.clone() });
        }
        row.replay = Some(replay);
        row
    }

    /// Everything about it that fails the assessment.
    pub fn failures(&self) -> impl Iterator<Item = &Problem> {
        self.problems.iter().chain(&self.exceeded)
    }
}

fn lost(setup: &Setup, failure: &Failure, kind: LossKind, outcomes: &[&Outcome], program: &str) -> Option<Lost> {
    let by_bugs = |outcome: &Outcome| match (kind, upstream::files_lost_to_bugs(outcome)) {
        (LossKind::File, files) => files,
        (_, files) => usize::from(files == 0 && upstream::has_wrong_data(outcome)),
    };
    let of = |outcome: &Outcome| -> Vec<String> {
        let by_faults = outcome.coverage.losses.iter().filter(|loss| loss.kind == kind).map(|loss| loss.what.clone());
        let by_bug = String::from("acknowledged changes, or the right bytes of a file");
        by_faults.chain(std::iter::repeat_n(by_bug, by_bugs(outcome))).collect()
    };
    let lossy: Vec<(&&Outcome, Vec<String>)> =
        outcomes.iter().map(|outcome| (outcome, of(outcome))).filter(|(_, lost)| !lost.is_empty()).collect();
    let restore_of = |outcome: &Outcome| outcome.coverage.restore.clone().filter(|_| kind == LossKind::Metadata);
    let harm = |outcome| restore_of(outcome).map(|files| (files.gone.len(), files.forgotten.len()));
    let (outcome, what) = lossy.iter().max_by_key(|(outcome, lost)| (lost.len(), harm(outcome)))?;
    let restore = restore_of(outcome);
    let worst = match (kind, what.len()) {
        (LossKind::File, 1) => "1 closed file".into(),
        (LossKind::File, count) => format!("{count} closed files"),
        _ => {
            [what.clone(), restore.iter().flat_map(|files| files.sentences(FILES_NAMED)).collect()].concat().join("; ")
        }
    };

    let in_failovers = |outcome: &Outcome| {
        let losses = outcome.coverage.losses.iter();
        losses.filter(|loss| loss.kind == kind && loss.fault == LostClose::UnregisteredWorker.words()).count()
    };

    let mut causes = Vec::new();
    if lossy.iter().any(|(outcome, lost)| lost.len() > by_bugs(outcome) + in_failovers(outcome)) {
        causes.push(setup.why_lost(kind, failure));
    }
    if outcomes.iter().any(|outcome| in_failovers(outcome) > 0) {
        causes.push(why_lost::CLOSE_IN_FAILOVER.into());
    }
    let with_bugs = outcomes.iter().filter(|outcome| by_bugs(outcome) > 0);
    let bugs = BTreeSet::from_iter(with_bugs.flat_map(|outcome| upstream::bugs_of(outcome)));
    causes.extend(bugs.into_iter().map(|bug| format!("the confirmed bug {bug}")));

    Some(Lost { kind, runs: lossy.len(), worst, cause: causes.join("; "), restore, replay: outcome.reproduce(program) })
}
