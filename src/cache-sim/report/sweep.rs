//! The summary of many seeds of one scenario, and the exit code that follows.
//!
//! A sweep asks one question of every seed: did it end as the scenario declares?

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::time::Duration;

use super::Paint;
use super::table::{render, table};
use crate::driver::{Rules, counted};
use crate::oracle::Verdict;
use crate::outcome::Outcome;
use crate::outcome::outage::{Access, Outage, Spread, UNKNOWN};
use crate::outcome::signature::LOST_TO_KNOWN;
use crate::outcome::totals::Totals;

/// Failing seeds that are listed one by one.
const LISTED: usize = 20;

/// The runs by verdict, in the order of the exit codes.
pub(super) fn verdict_rows(counts: &BTreeMap<Verdict, u64>) -> Vec<Vec<String>> {
    let row = |verdict: &Verdict| Some(vec![verdict.to_string(), counts.get(verdict)?.to_string()]);
    Verdict::OF_RUNS.iter().filter_map(row).collect()
}

/// Counts by verdict, failover times, client outages, and the seeds that did not end as declared.
pub fn summary(outcomes: &[Outcome], program: &str, paint: Paint) -> String {
    let mut counts = BTreeMap::new();
    for outcome in outcomes {
        *counts.entry(outcome.verdict).or_default() += 1;
    }
    let mut out = render(&table("verdicts", &["VERDICT", "SEEDS"], verdict_rows(&counts)), 0);
    out += &super::coverage::tables(&Totals::of(outcomes));
    failover_times(&mut out, outcomes);
    outages(&mut out, outcomes);
    known_losses(&mut out, outcomes);
    let bad: Vec<&Outcome> = outcomes.iter().filter(|o| !o.as_declared()).collect();
    if !bad.is_empty() {
        let row = |outcome: &&Outcome| {
            let first = outcome.violations.first().map_or("none found", |v| v.name());
            vec![outcome.seed.to_string(), outcome.verdict.to_string(), first.into(), outcome.reproduce(program)]
        };
        let rows = bad.iter().take(LISTED).map(row).collect();
        let _ =
            write!(out, "\n{}", render(&table("bad", &["SEED", "VERDICT", "FIRST VIOLATION", "REPRODUCE"], rows), 0));
        if bad.len() > LISTED {
            let _ = writeln!(out, "and {} more", bad.len() - LISTED);
        }
    }
    let names: BTreeSet<&str> = outcomes.iter().map(|o| o.scenario.as_str()).collect();
    let name = match names.first() {
        Some(name) if names.len() == 1 => (*name).to_owned(),
        _ => format!("{} scenarios", names.len()),
    };
    let word = format!("{} of {} seeds as declared", outcomes.len() - bad.len(), outcomes.len());
    let word = if bad.is_empty() { paint.good(&word) } else { paint.bad(&word) };
    let _ = writeln!(out, "\n{}: {word}", paint.strong(&name));
    out
}

fn outages(out: &mut String, outcomes: &[Outcome]) {
    let row = |access: Access| {
        let name = format!("{}s", access.name());
        let Some(spread) = Spread::of(outcomes.iter().filter_map(|outcome| Outage::of(outcome, access))) else {
            let was_made = outcomes.iter().any(|outcome| Outage::is_unmeasured(outcome, access));
            let cells = [&name, UNKNOWN, UNKNOWN, UNKNOWN, "0", UNKNOWN, UNKNOWN];
            return was_made.then(|| cells.map(String::from).to_vec());
        };
        let times = [spread.median_ms, spread.p95_ms, spread.max_ms].map(super::assess::seconds);
        let counts =
            [spread.runs.to_string(), spread.unrecovered.to_string(), format!("{} of {}", spread.failed, spread.calls)];
        Some([name].into_iter().chain(times).chain(counts).collect())
    };
    let rows: Vec<_> = Access::ALL.into_iter().filter_map(row).collect();
    if !rows.is_empty() {
        let columns = ["CLIENT OUTAGE", "MEDIAN", "P95", "MAX", "RUNS", "NOT RECOVERED", "FAILED CALLS"];
        let _ = write!(out, "\n{}", render(&table("outages", &columns, rows), 0));
    }
}

fn failover_times(out: &mut String, outcomes: &[Outcome]) {
    let all = outcomes.iter().flat_map(|o| &o.failovers);
    let mut times: Vec<Duration> = all.filter_map(|f| f.new_leader_at.map(|at| at - f.killed_at)).collect();
    times.sort_unstable();
    if let (Some(least), Some(most), Some(middle)) = (times.first(), times.last(), times.get(times.len() / 2)) {
        let _ = writeln!(
            out,
            "\n{}: new leader after {:.1} s (min), {:.1} s (median), {:.1} s (max)",
            counted(times.len(), "failover", "failovers"),
            least.as_secs_f64(),
            middle.as_secs_f64(),
            most.as_secs_f64()
        );
    }
}

/// A run that has lost files to a known bug passes, so no table above shows those files.
fn known_losses(out: &mut String, outcomes: &[Outcome]) {
    let by_run = Vec::from_iter(outcomes.iter().filter_map(|outcome| outcome.counters.get(LOST_TO_KNOWN).copied()));
    if !by_run.is_empty() {
        let files: u64 = by_run.iter().sum();
        let _ = writeln!(out, "\nfiles lost to known bugs: {files}, in {} of {} runs", by_run.len(), outcomes.len());
    }
}

/// The exit code of a sweep: 0 if every seed ended as declared; otherwise that of the gravest verdict among the others,
/// and that of a vacuous run where a declared violation was not found.
pub fn exit_code(outcomes: &[Outcome]) -> u8 {
    let failed = outcomes.iter().filter(|outcome| !outcome.as_declared());
    Rules::CACHE.most_severe(failed.map(|outcome| outcome.verdict.as_failure())).exit_code()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::tests::sample;
    use crate::scenario::ExpectedVerdict;

    fn with(verdict: Verdict) -> Outcome {
        Outcome { verdict, ..sample() }
    }

    #[test]
    fn a_sweep_exits_with_the_gravest_verdict_that_was_not_declared() {
        assert_eq!(exit_code(&[sample(), sample()]), 0);
        assert_eq!(exit_code(&[sample(), with(Verdict::LivenessViolation), with(Verdict::SafetyViolation)]), 10);
        assert_eq!(exit_code(&[with(Verdict::LivenessViolation), with(Verdict::Crash)]), 15);
        let uncaught = Outcome { expected: ExpectedVerdict::Violation(vec!["StaleRead".into()]), ..sample() };
        assert_eq!(exit_code(&[uncaught]), Verdict::Vacuous.exit_code());
    }

    #[test]
    fn a_sweep_that_passes_counts_the_files_that_known_bugs_have_lost() {
        let mut lossy = sample();
        lossy.counters.insert(LOST_TO_KNOWN.into(), 3);

        let text = summary(&[lossy.clone(), sample(), lossy], "sg", Paint::PLAIN);
        assert!(text.contains("files lost to known bugs: 6, in 2 of 3 runs"), "{text}");
    }

    #[test]
    fn failing_seeds_are_listed_with_their_command() {
        let text = summary(&[sample(), with(Verdict::LivenessViolation)], "sg", Paint::PLAIN);
        assert!(text.contains("sg run 'a b/story.yaml' --seed 7"), "{text}");
        assert!(text.ends_with("story: 1 of 2 seeds as declared\n"), "{text}");
    }
}
