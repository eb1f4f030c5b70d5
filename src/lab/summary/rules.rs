//! What a pass needs beyond the absence of a failure. [`Rules`] has all that differs between the systems.

use std::collections::BTreeSet;

use super::{Canary, Summary, Verdict};
use crate::driver::SiteCoverage;
use crate::harness::wording::counted;
use crate::sim::covered::Lack;
use crate::sim::step::StepKind;

/// Storms draw few of their kinds each, and not all equally often. So the kinds of a longer list need more runs.
const RUNS_PER_NAMED_KIND: u64 = 5;

/// The rules that differ between systems.
#[derive(Debug, Default, Clone, Copy)]
pub struct Rules {
    /// The verdicts that outrank all others, the most severe first. Scripts rely on each system's documented order.
    severity: &'static [Verdict],
    /// A kind of fault that so many runs have injected must have acted once.
    chances: u64,
    /// The same holds for a kind that the storms of so many runs have named, injected or not.
    chances_if_named: u64,
    /// So many canaries that nobody notices make a hunt vacuous. Without a number, one missed canary does.
    pub most_canaries: Option<u64>,
}

impl Rules {
    /// The faults of one storm often miss together, so a kind gets many chances. One canary in four is caught, so a
    /// sound hunt misses all of them once in a million times.
    pub const CACHE: Self = Self {
        severity: &[Verdict::SafetyViolation, Verdict::Crash, Verdict::Nondeterministic, Verdict::OverBudget],
        chances: 50,
        chances_if_named: 50,
        most_canaries: Some(48),
    };

    /// For executables and for Rust tests. Their servers may have no data that a canary could lose. Only the faults
    /// that a test injects by hand count as injected, so one chance is enough.
    pub const PROGRAMS: Self = Self { severity: &[], chances: 1, chances_if_named: 20, most_canaries: None };

    /// The most severe of these verdicts; a pass if there is none.
    pub fn most_severe(&self, verdicts: impl IntoIterator<Item = Verdict>) -> Verdict {
        verdicts.into_iter().max_by_key(|verdict| self.rank(*verdict)).unwrap_or_default()
    }

    /// A more severe verdict has a higher rank.
    pub fn rank(&self, verdict: Verdict) -> (Option<usize>, Verdict) {
        (self.severity.iter().rev().position(|first| *first == verdict), verdict)
    }
}

/// What a scenario or a test asks of all its runs together.
#[derive(Debug, Default)]
pub struct Duties {
    /// The markers that some run must reach.
    pub must_reach: BTreeSet<String>,
    /// The same holds for each marker whose name begins so.
    pub assertions_begin: Option<&'static str>,
    /// Whether the messages call a run a seed, as those of Rust tests do.
    pub counts_seeds: bool,
    /// Whether some fault of a storm must have an effect.
    pub has_storm: bool,
    /// Whether some fault must have an effect at a site of the enumeration.
    pub has_sites: bool,
    /// The kinds of fault that the system has.
    pub possible_faults: BTreeSet<String>,
    /// The signatures of the known bugs.
    pub known: BTreeSet<String>,
}

impl Summary {
    /// Adds the reasons why runs without a failure are no pass. Call it after the last run.
    pub fn judge(&mut self, duties: Duties) {
        for signature in &duties.known {
            self.known.entry(signature.clone()).or_default();
        }
        self.covered.set_possible_faults(duties.possible_faults.clone());

        if self.failed() > 0 {
            return;
        }
        if self.runs == 0 {
            return self.add_shortfall("no seed ran; give this hunt or shard more seeds or time".into());
        }

        let mut shortfalls = self.idle_faults(&duties);
        if 2 * self.runs_lost_to_dependencies() > self.runs {
            shortfalls.push("a dependency has failed in most runs, so they say little about your own services".into());
        }
        shortfalls.extend(self.judge_named_kinds());
        shortfalls.extend(self.missed_markers(&duties));
        shortfalls.extend(self.covered.missing());
        shortfalls.extend(self.sites.as_ref().filter(|_| duties.has_sites).and_then(SiteCoverage::why_vacuous));
        for why in shortfalls {
            self.add_shortfall(why);
        }
        self.judge_canaries();
    }

    /// Makes a hunt vacuous that would pass without any fault. Call it after [`Self::judge`].
    pub fn require_faults(&mut self) {
        let has_faults = self.storms.effective > 0 || self.covered.has_faults() || !self.injected.is_empty();
        self.is_fault_free = self.verdict() == Verdict::Pass && !has_faults;

        if self.is_fault_free {
            let advice = "hunt for longer, or add `storm: {}` if the scenario has no faults, or use `run --seeds`";
            self.add_shortfall(format!(
                "no fault was injected, so this hunt says nothing about fault tolerance; {advice}"
            ));
        }
    }

    /// The kinds of fault that have had their chances, and have never acted.
    pub fn inert_kinds(&self) -> Vec<&str> {
        let inert = self.injected.iter().filter(|(_, faults)| faults.acted == 0 && faults.runs >= self.rules.chances);
        inert.map(|(kind, _)| kind.as_str()).collect()
    }

    /// Whether all canaries have run, and none was noticed.
    pub fn is_blind(&self) -> bool {
        let planted: u64 = self.canaries.values().sum();
        self.rules.most_canaries.is_some_and(|most| planted >= most) && !self.canaries.contains_key(&Canary::Noticed)
    }

    fn idle_faults(&self, duties: &Duties) -> Vec<String> {
        let mut reasons = Vec::new();

        for kind in self.inert_kinds() {
            let times = counted(self.injected[kind].count, "time", "times");
            reasons.push(format!(
                "`{kind}` was injected {times} and never had an effect; inject it while the target is in use"
            ));
        }
        if duties.has_storm && self.storms.effective == 0 {
            let without_faults = || {
                "no fault had an effect; if the hunt has ended after a run or two, raise --for; otherwise raise the \
                 scenario's `for`, and use the servers meanwhile"
                    .into()
            };
            reasons.push(self.storms.vacuous().unwrap_or_else(without_faults));
        }
        reasons
    }

    /// The reasons why the runs are vacuous for a kind that the user has named. Too few runs give only a warning.
    pub fn judge_named_kinds(&mut self) -> Vec<String> {
        let needed = self.rules.chances_if_named.max(RUNS_PER_NAMED_KIND * self.named.len() as u64);
        let has_acted = |kind: &str| {
            let mut by_hand = self.injected.iter().filter(|(_, faults)| faults.acted > 0);
            self.covered.has_acted(kind) || by_hand.any(|(form, _)| StepKind::name_of_form(form) == kind)
        };

        let mut reasons = Vec::new();
        let mut undecided = Vec::new();
        for (kind, runs) in self.named.iter().filter(|(kind, _)| !has_acted(kind)) {
            let needs = StepKind::named(kind).map(|kind| format!(" ({})", kind.effect)).unwrap_or_default();
            if *runs >= needed {
                reasons.push(format!(
                    "the storm names `{kind}`, which had no effect in {runs} runs{needs}; give it a target in use, or \
                     take it off the list"
                ));
            } else {
                undecided.push(format!("`{kind}`"));
            }
        }

        if !undecided.is_empty() {
            let kinds = undecided.join(", ");
            self.warn(format!(
                "the storm names {kinds}, which had no effect; from {needed} runs on, that is vacuous (exit code 13)"
            ));
        }
        reasons
    }

    fn missed_markers(&self, duties: &Duties) -> Vec<String> {
        let is_assertion = |marker: &&String| duties.assertions_begin.is_some_and(|start| marker.starts_with(start));
        let required = duties.must_reach.iter().chain(self.markers.keys().filter(is_assertion));

        let missed = required.filter(|marker| self.markers.get(*marker).is_none_or(|runs| *runs == 0));
        let run = if duties.counts_seeds { "seed" } else { "run" };
        let subject = match self.runs {
            1 => format!("the only {run} did not reach"),
            all => format!("none of {all} {run}s reached"),
        };
        missed.map(|marker| format!("{subject} the marker {marker:?}")).collect()
    }

    fn judge_canaries(&mut self) {
        const MISSED: &str = "no check noticed that a self-test had wiped the disks of all servers";

        let planted: u64 = self.canaries.values().sum();
        if self.is_blind() {
            self.add_shortfall(format!(
                "the planted bug was caught in none of {planted} runs: this hunt proves nothing"
            ));
        }

        let best = self.canaries.keys().max().filter(|_| self.rules.most_canaries.is_none());
        let is_noticed = match best {
            None | Some(Canary::Inconclusive) => return,
            Some(canary) => *canary == Canary::Noticed,
        };
        if !is_noticed {
            let advice = "read the data in `checks`, or name all servers in `may_lose` if they keep none";
            self.add_shortfall(format!("{MISSED}, so a pass would say nothing about lost data; {advice}"));
        }

        let lack = Lack::optional("the loss of data");
        self.covered.claim("the checks noticed a self-test that wiped the disks", is_noticed, lack);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::summary::{ACCEPTED_LOSS, RunRecord};

    /// Runs whose storms name these kinds, of which only `kill` acts.
    fn judged(rules: Rules, named: &[&str], runs: u64) -> Summary {
        let record = RunRecord {
            named: named.iter().map(ToString::to_string).collect(),
            injected: [("kill".to_owned(), (2, 1))].into(),
            ..RunRecord::default()
        };

        let mut summary = Summary::new(rules);
        for _ in 0..runs {
            summary.add(&record, Duration::ZERO);
        }
        summary.judge(Duties::default());
        summary
    }

    #[test]
    fn a_named_kind_that_never_acts_is_a_warning_and_then_vacuous() {
        for (rules, enough) in [(Rules::PROGRAMS, 20), (Rules::CACHE, 50)] {
            let early = judged(rules, &["kill", "disk_error"], enough - 1);
            assert_eq!(early.verdict(), Verdict::Pass);
            assert!(early.command_warnings[0].contains("`disk_error`"));

            assert_eq!(judged(rules, &["kill", "disk_error"], enough).verdict(), Verdict::Vacuous);
            assert_eq!(judged(rules, &["kill"], enough).verdict(), Verdict::Pass);
        }
    }

    #[test]
    fn a_longer_list_of_kinds_gets_more_runs() {
        let named = ["kill", "freeze", "partition", "dns", "hold"];

        assert_eq!(judged(Rules::PROGRAMS, &named, 24).verdict(), Verdict::Pass);
        assert_eq!(judged(Rules::PROGRAMS, &named, 25).verdict(), Verdict::Vacuous);
    }

    #[test]
    fn the_failures_of_a_dependency_pass_only_while_they_are_tolerated_and_few() {
        let crash = || RunRecord { verdict: Verdict::Crash, signature: Some("a".into()), ..RunRecord::default() };
        let of_dependency = || RunRecord { is_of_dependency: true, ..crash() };

        for (records, is_tolerated, expected) in [
            (vec![of_dependency(), RunRecord::default()], true, Verdict::Pass),
            (vec![of_dependency(), RunRecord::default()], false, Verdict::Crash),
            (vec![of_dependency(), of_dependency(), RunRecord::default()], true, Verdict::Vacuous),
            (vec![crash(), of_dependency()], true, Verdict::Crash),
        ] {
            let mut summary = Summary::new(Rules::PROGRAMS);
            summary.tolerance.dependencies = is_tolerated;
            for record in &records {
                summary.add(record, Duration::ZERO);
            }

            summary.judge(Duties::default());
            assert_eq!(summary.verdict(), expected);
        }
    }

    #[test]
    fn a_crash_is_worth_shrinking_and_an_allowed_loss_is_not() {
        let mut summary = Summary::new(Rules::PROGRAMS);
        summary.tolerance.data_loss = true;
        for (verdict, signature) in [(Verdict::DataLoss, ACCEPTED_LOSS), (Verdict::Crash, "b")] {
            let record = RunRecord { verdict, signature: Some(signature.into()), ..RunRecord::default() };
            summary.add(&record, Duration::ZERO);
        }

        assert_eq!(summary.to_shrink(), ["b"]);
    }

    #[test]
    fn a_missed_canary_makes_a_hunt_vacuous() {
        for (canary, expected) in [
            (Canary::Missed, Verdict::Vacuous),
            (Canary::Noticed, Verdict::Pass),
            (Canary::Inconclusive, Verdict::Pass),
        ] {
            let mut summary = Summary::new(Rules::PROGRAMS);
            summary.add(&RunRecord::default(), Duration::ZERO);
            summary.add(&RunRecord { canary: Some(canary), ..RunRecord::default() }, Duration::ZERO);

            summary.judge(Duties::default());
            assert_eq!(summary.verdict(), expected);
        }
    }

    #[test]
    fn a_failure_outranks_missing_evidence_and_an_accepted_loss_does_not() {
        for (verdict, signature, expected) in [
            (Verdict::Crash, "a", Verdict::Crash),
            (Verdict::DataLoss, "data-loss", Verdict::DataLoss),
            (Verdict::DataLoss, ACCEPTED_LOSS, Verdict::Vacuous),
        ] {
            let record = RunRecord { verdict, signature: Some(signature.into()), ..RunRecord::default() };
            let mut summary = Summary::new(Rules::PROGRAMS);
            summary.tolerance.data_loss = true;
            summary.add(&record, Duration::ZERO);
            summary.judge(Duties { must_reach: ["marker".to_owned()].into(), ..Duties::default() });

            assert_eq!(summary.verdict(), expected);
        }
    }
}
