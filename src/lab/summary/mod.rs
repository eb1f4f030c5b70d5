//! Adds up many runs, decides their verdict, and prints it: for the cache, for executables and for Rust tests.
//!
//! | module | job |
//! |---|---|
//! | `verdict` | the verdicts and their exit codes |
//! | `record` | one run, as each system converts it |
//! | `lead` | what a summary says first about a failure |
//! | `earlier` | which failures are new, still there or fixed since an earlier hunt |
//! | `rules` | what a pass needs, and the table of what differs between systems |
//! | `text`, `screen` | the summary for a terminal, for a pipe and for a browser |

mod earlier;
mod lead;
mod record;
mod rules;
mod screen;
mod text;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub use self::earlier::{EarlierHunt, Replayed};
pub use self::lead::Lead;
pub use self::record::{Canary, NeedsClockStep, Record as RunRecord};
pub use self::rules::{Duties, Rules};
pub use self::screen::Screen;
pub use self::text::{Length, Replays};
pub use self::verdict::Verdict;
use crate::base::Seed;
use crate::driver::{Hunted, OnExt4, SiteCoverage};
use crate::harness::report::hunt::Learning;
use crate::sim::covered::Covered;
use crate::sim::gaps::Gaps;
use crate::sim::tally::StormTally;

/// The signature of a data loss that its scenario accepts. Any other data loss fails a hunt.
pub const ACCEPTED_LOSS: &str = "accepted-data-loss";

/// The runs that have one failure signature.
#[derive(Debug, Default)]
pub struct Failed {
    /// The verdict of those runs.
    pub verdict: Verdict,
    /// Whether only a server has failed in them that the user depends on.
    pub is_of_dependency: bool,
    /// Whether they have lost only what their scenario accepts.
    pub is_accepted_loss: bool,
    /// Their number.
    pub runs: u64,
    /// The lowest of their seeds, with its variation.
    pub lowest: Option<(Seed, String)>,
    /// Of the run with the shortest plan. Logs of older releases have none.
    pub lead: Option<Lead>,
    /// The strongest result of any run on ext4.
    pub on_ext4: Option<OnExt4>,
    /// Whether every run that was tried needs a step of a clock.
    pub needs_clock_step: Option<NeedsClockStep>,
}

/// The faults of one kind.
#[derive(Debug, Default, Clone, Copy)]
pub struct Injected {
    /// The runs that had such a fault.
    pub runs: u64,
    /// The faults in those runs.
    pub count: u64,
    /// Those of them that had an effect.
    pub acted: u64,
}

/// The failures that have a signature and a folder, and do not fail their command.
#[derive(Debug, Default, Clone, Copy)]
pub struct Tolerance {
    /// A loss that the scenario accepts.
    pub data_loss: bool,
    /// Any other failure of a server that the user depends on.
    pub dependencies: bool,
}

impl Tolerance {
    /// Whether a run that has ended so fails its command.
    pub fn fails(self, verdict: Verdict, is_accepted_loss: bool, is_of_dependency: bool) -> bool {
        match verdict {
            Verdict::Pass => false,
            Verdict::DataLoss => !(is_accepted_loss && self.data_loss),
            _ => !(is_of_dependency && self.dependencies),
        }
    }
}

/// Many runs, added up.
#[derive(Default)]
pub struct Summary {
    /// The rules of its system.
    pub rules: Rules,
    /// The failures that are only reported.
    pub tolerance: Tolerance,
    /// The runs, without the canaries.
    pub runs: u64,
    /// By signature.
    pub failures: BTreeMap<String, Failed>,
    /// Why the runs show less than they should, each with its verdict.
    pub problems: Vec<(Verdict, String)>,
    /// By kind of fault.
    pub injected: BTreeMap<String, Injected>,
    /// The canaries, by their result.
    pub canaries: BTreeMap<Canary, u64>,
    /// What a corpus has gained.
    pub learning: Learning,
    /// What the enumeration has covered.
    pub sites: Option<SiteCoverage>,
    /// The warnings that no single run has.
    pub command_warnings: Vec<String>,
    pub(crate) warnings: BTreeSet<String>,
    pub(crate) storms: StormTally,
    /// By kind of fault: the runs whose storms have named it.
    named: BTreeMap<String, u64>,
    /// By marker: the runs that reached it.
    markers: BTreeMap<String, u64>,
    counts: BTreeMap<String, u64>,
    /// By the key of a count: the runs that had it. A run that ends early lacks some.
    counting_runs: BTreeMap<String, u64>,
    /// By the signature of a known bug: the runs that had it.
    known: BTreeMap<String, u64>,
    /// Since an earlier hunt, each with its signature.
    changes: Vec<(earlier::Change, String)>,
    gaps: Gaps,
    covered: Covered,
    /// By the kind of fault: the longest stall in milliseconds, and its seed.
    stalls: BTreeMap<String, (u64, Seed)>,
    /// The runs whose failure also shows without their faults.
    excused: u64,
    /// The seeds that were left out.
    skipped: u64,
    /// Whether a hunt has had neither a failure nor a fault.
    is_fault_free: bool,
}

/// The lesser of two results, of which either may be missing.
fn least<T: Ord>(known: Option<T>, new: Option<T>) -> Option<T> {
    known.into_iter().chain(new).min()
}

impl Summary {
    /// Of no run yet.
    pub fn new(rules: Rules) -> Self {
        Self { rules, ..Self::default() }
    }

    /// Counts a run that ended at this time of its hunt.
    pub fn add(&mut self, record: &RunRecord, at: Duration) {
        if let Some(canary) = record.canary {
            *self.canaries.entry(canary).or_default() += 1;
            return;
        }
        if record.is_skipped {
            self.skipped += 1;
            return;
        }

        self.runs += 1;
        self.excused += u64::from(record.is_excused);
        if record.verdict > Verdict::Vacuous {
            self.covered.add_failed(&record.covered);
        } else {
            self.covered.add(&record.covered);
        }
        self.storms += record.storms;
        self.gaps.extend(&record.gaps);
        self.warnings.extend(record.warnings.iter().cloned());
        self.learning.runs.extend(record.new.clone().map(|new| (at, new)));

        for (kind, (count, acted)) in &record.injected {
            let sum = self.injected.entry(kind.clone()).or_default();
            *sum = Injected { runs: sum.runs + 1, count: sum.count + count, acted: sum.acted + acted };
        }
        for kind in &record.named {
            *self.named.entry(kind.clone()).or_default() += 1;
        }
        for (what, count) in &record.counts {
            *self.counts.entry(what.clone()).or_default() += count;
            *self.counting_runs.entry(what.clone()).or_default() += 1;
        }
        for (marker, is_reached) in &record.markers {
            *self.markers.entry(marker.clone()).or_default() += u64::from(*is_reached);
        }
        for signature in record.known.keys() {
            *self.known.entry(signature.clone()).or_default() += 1;
        }
        for (kind, millis) in &record.stalls {
            let longest = self.stalls.entry(kind.clone()).or_default();
            *longest = (*millis, record.seed.unwrap_or_default()).max(*longest);
        }

        if let Some(signature) = &record.signature {
            let failed = self.failures.entry(signature.clone()).or_default();
            failed.verdict = self.rules.most_severe([failed.verdict, record.verdict]);
            // One run that blames the user's own service is enough.
            failed.is_of_dependency = record.is_of_dependency && (failed.runs == 0 || failed.is_of_dependency);
            failed.is_accepted_loss = signature == ACCEPTED_LOSS;
            failed.runs += 1;
            failed.lowest = least(failed.lowest.take(), Some(record.seed_and_variation()));
            if let Some(lead) = &record.lead
                && failed.lead.as_ref().is_none_or(|known| lead.steps < known.steps)
            {
                failed.lead = Some(lead.clone());
            }
            failed.on_ext4 = least(failed.on_ext4.take(), record.on_ext4.clone());
            failed.needs_clock_step = least(failed.needs_clock_step, record.needs_clock_step);
        }
        if let Some(plan) = &record.unrepeatable {
            self.problems.push((Verdict::Nondeterministic, format!("{plan} does not fail the same way again")));
        }
    }

    /// Takes what the end of a hunt has to say about all of its runs.
    pub fn end_hunt<Outcome>(&mut self, hunted: Hunted<Outcome>) {
        self.learning.history = hunted.history;
        self.sites = hunted.sites;
        if hunted.cannot_boot {
            self.warn("the hunt has ended early, since two boots have failed the same way".into());
        }

        if let Some(why) = hunted.interruption {
            self.add_shortfall(why);
        }
    }

    /// Whether the user has named the kinds of a storm.
    pub fn has_named_kinds(&self) -> bool {
        !self.named.is_empty()
    }

    /// Adds a reason why the runs are vacuous.
    pub fn add_shortfall(&mut self, why: String) {
        self.problems.push((Verdict::Vacuous, why));
    }

    /// Adds a warning about all runs together.
    pub fn warn(&mut self, warning: String) {
        self.warnings.insert(warning.clone());
        self.command_warnings.push(warning);
    }

    /// Whether these runs fail the command.
    pub fn fails(&self, failed: &Failed) -> bool {
        self.tolerance.fails(failed.verdict, failed.is_accepted_loss, failed.is_of_dependency)
    }

    /// The runs that have failed.
    pub fn failed(&self) -> u64 {
        self.failures.values().filter(|failed| self.fails(failed)).map(|failed| failed.runs).sum()
    }

    /// The verdict of all runs together. Call [`Self::judge`] first.
    pub fn verdict(&self) -> Verdict {
        let of_failures = self.failures.values().filter(|failed| self.fails(failed)).map(|failed| failed.verdict);
        self.rules.most_severe(of_failures.chain(self.problems.iter().map(|(verdict, _)| *verdict)))
    }
}
