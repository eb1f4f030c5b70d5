//! The end of a hunt: how many storms, what failed and how to see it again, what acted, and whether the hunt bites.

use std::fmt::Write;
use std::time::Duration;

use super::Paint;
use super::table::{render, table};
use crate::base::thresholds::Threshold;
use crate::base::visible_line;
use crate::cache::outcome::campaign::Campaign;
use crate::cache::outcome::totals::{SMALL_RUNS, Totals};
use crate::cache::outcome::{Table, crossing};
use crate::driver::first_lines;
use crate::harness::report::hunt::{Learning, Report, Section};

/// From so many storms on it is worth a word what none of them reached.
const MANY: u64 = 100;

/// Points of the code that storms should have led it to, and none did.
pub(super) fn never_reached(campaign: &Campaign) -> Vec<String> {
    if campaign.runs < MANY { Vec::new() } else { missed(campaign) }
}

fn missed(campaign: &Campaign) -> Vec<String> {
    let others = Threshold::ALL
        .iter()
        .copied()
        .map(crossing)
        .chain(crate::cache::scenario::features::all())
        .filter(|name| !campaign.reached.contains_key(name));
    campaign.missed().into_iter().map(str::to_owned).chain(others).collect()
}

/// The summary. `folder` is where the failures lie.
pub fn summary(campaign: &Campaign, took: Duration, folder: &str, paint: Paint) -> String {
    summary_with(campaign, &Totals::default(), took, folder, paint)
}

/// The same, ending with what was checked, skipped and lost.
pub(crate) fn summary_with(campaign: &Campaign, totals: &Totals, took: Duration, folder: &str, paint: Paint) -> String {
    let rows = campaign.verdicts.iter().map(|(verdict, n)| vec![verdict.to_string(), n.to_string()]).collect();
    let mut out = render(&table("verdicts", &["VERDICT", "STORMS"], rows), 0);
    let row =
        |(kind, (injected, acted)): (&String, &(u64, u64))| vec![kind.clone(), injected.to_string(), acted.to_string()];
    let rows = campaign.faults.iter().map(row).collect();
    let _ = write!(out, "\n{}", render(&table("faults", &["FAULT", "INJECTED", "ACTED"], rows), 0));
    if !campaign.failures.is_empty() {
        let row = |(name, (count, scenario, seed)): (&String, &(u64, String, _))| {
            vec![count.to_string(), format!("{folder}/{name}"), scenario.clone(), format!("{seed}")]
        };
        let rows = campaign.failures.iter().map(row).collect();
        let _ = write!(out, "\n{}", render(&table("failures", &["TIMES", "FOLDER", "STORM", "SEED"], rows), 0));
    }
    let row = |(point, (runs, times)): (&String, &(u64, u64))| vec![point.clone(), runs.to_string(), times.to_string()];
    let rows = campaign.reached.iter().map(row).collect();
    let _ = write!(out, "\n{}", render(&table("reached", &["POINT", "STORMS", "TIMES"], rows), 0));
    for point in never_reached(campaign) {
        let _ = writeln!(out, "\nnever reached: {point}");
    }
    if campaign.runs >= MANY {
        for unmet in totals.pairs.unmet().iter().filter(|unmet| !unmet.in_one_scenario.is_empty()) {
            let _ = writeln!(out, "\nnever met: {} with {}", unmet.feature, unmet.in_one_scenario.join(", "));
        }
    }
    out += &super::coverage::tables(totals);
    for why in problems(campaign, totals) {
        let _ = writeln!(out, "\n{}", paint.bad(&visible_line(&why)));
    }
    if let (planted @ 1.., caught) = campaign.canaries
        && !campaign.blind()
    {
        let _ = writeln!(out, "\nself-test: a planted bug was detected in {caught} of {planted} runs (one is enough)");
    }
    format!("{out}\n{}\n", headline(campaign, totals, took, paint))
}

/// The summary for a terminal, which fits one screen.
pub(crate) fn brief(campaign: &Campaign, totals: &Totals, took: Duration, folder: &str, paint: Paint) -> String {
    let verdicts: Vec<String> = campaign.verdicts.iter().map(|(verdict, runs)| format!("{runs} {verdict}")).collect();
    let mut out = format!("verdicts   {}\n", verdicts.join(", "));

    let injected: u64 = campaign.faults.values().map(|(injected, _)| injected).sum();
    let acted: u64 = campaign.faults.values().map(|(_, acted)| acted).sum();
    let _ = writeln!(out, "faults     {acted} of {injected} had an effect; kinds: {}", campaign.faults.len());

    let all = totals.overall();
    let checked: u64 = all.oracles.values().map(|facts| facts.checked).sum();
    let skipped: u64 = all.oracles.values().flat_map(|facts| facts.skipped.values()).sum();
    let _ = writeln!(out, "checked    {checked} facts; durability in {} of {} storms", all.runs.part, all.runs.of);
    let _ = writeln!(out, "skipped    {skipped} facts; reasons: {}", all.runs_skipping.len());
    let _ = writeln!(out, "markers    {} reached, {} not", campaign.reached.len(), missed(campaign).len());

    if let (planted @ 1.., caught) = campaign.canaries {
        let _ = writeln!(out, "self-test  a planted bug was detected in {caught} of {planted} runs (one is enough)");
    }

    let mut failures = Vec::new();
    for (signature, (runs, ..)) in &campaign.failures {
        failures.push(visible_line(&format!("failed     {runs} in {folder}/{signature}")).into_owned());
    }
    out += &first_lines(failures, 2, "failure signatures");

    let problems = problems(campaign, totals).iter().map(|why| paint.bad(&visible_line(why))).collect();
    out += &first_lines(problems, 1, "problems");

    format!("{out}\n{}\n", headline(campaign, totals, took, paint))
}

/// The HTML report.
pub(crate) fn page<'a>(campaign: &'a Campaign, totals: &Totals, learning: &'a Learning, took: Duration) -> Report<'a> {
    let all = campaign.faults.values().fold((0, 0), |all, (injected, acted)| (all.0 + injected, all.1 + acted));
    let faults = campaign.faults.iter().map(|(kind, counts)| (kind.as_str(), *counts)).chain([("all", all)]);
    let faults = faults.filter(|(_, (injected, _))| *injected > 0).map(|(kind, (injected, acted))| {
        vec![kind.into(), injected.to_string(), acted.to_string(), format!("{} %", 100 * acted / injected)]
    });
    let reached = campaign
        .reached
        .iter()
        .map(|(marker, (runs, times))| vec![marker.clone(), runs.to_string(), times.to_string()]);
    let verdicts = campaign.verdicts.iter().map(|(verdict, runs)| vec![verdict.to_string(), runs.to_string()]);
    let unmet = totals
        .pairs
        .unmet()
        .into_iter()
        .map(|unmet| vec![unmet.feature.into(), unmet.in_one_scenario.join(", "), unmet.elsewhere.join(", ")]);
    let mut sections = vec![
        Section::new("Markers never reached", &["MARKER"], missed(campaign).into_iter().map(|marker| vec![marker])),
        Section::new(
            "Pairs that never met",
            &["FEATURE", "IN OTHER RUNS OF ITS STORMS", "ONLY IN OTHER STORMS"],
            unmet,
        ),
        Section::new("Verdicts", &["VERDICT", "STORMS"], verdicts),
        Section::new("Faults that acted", &["FAULT", "INJECTED", "ACTED", "SHARE"], faults),
    ];
    sections.extend(super::coverage::titled(totals).map(|Table { title, columns, rows }| Section {
        title,
        columns,
        rows,
    }));
    sections.push(Section::new("Markers reached", &["MARKER", "STORMS", "TIMES"], reached));
    Report {
        headline: headline(campaign, totals, took, Paint::PLAIN),
        problems: problems(campaign, totals),
        failures: campaign.failures.iter().map(|(signature, (runs, ..))| (signature.as_str(), *runs)).collect(),
        learning,
        sections,
    }
}

/// Why a hunt proves less than it should.
fn problems(campaign: &Campaign, totals: &Totals) -> Vec<String> {
    let inert =
        campaign.inert().into_iter().map(|kind| format!("`{kind}` never had an effect, so this hunt did not test it"));
    let blind = format!("the planted bug was caught in none of {} runs: this hunt proves nothing", campaign.canaries.0);
    totals.shortfalls().into_iter().chain(inert).chain(campaign.blind().then_some(blind)).collect()
}

fn headline(campaign: &Campaign, totals: &Totals, took: Duration, paint: Paint) -> String {
    let (runs, failed, kinds) = (campaign.runs, campaign.failed(), campaign.failures.len());
    let word = match failed {
        0 if !totals.shortfalls().is_empty() => paint.bad("vacuous"),
        0 if runs == 0 => paint.bad("vacuous; give this hunt or shard more seeds or time"),
        0 if totals.refused_losses > 0 => paint.bad("failed on data loss"),
        0 if campaign.faults.is_empty() => paint.bad("no failure, but no fault was injected"),
        0 => paint.good("no failure"),
        _ => {
            paint.bad(&format!("{failed} failed, with {kinds} failure signature{}", if kinds == 1 { "" } else { "s" }))
        }
    };
    let lost = campaign
        .verdicts
        .get(&crate::cache::oracle::Verdict::DataLoss)
        .map(|runs| format!("; {runs} lost data by design"))
        .unwrap_or_default();
    let runs = match totals.scenarios.get(SMALL_RUNS).map(|small| small.runs.of) {
        None => format!("{runs} storms"),
        Some(small) if small == runs => format!("{small} small runs"),
        Some(small) => format!("{} storms and {small} small runs", runs.saturating_sub(small)),
    };
    format!("{runs} in {} s: {word}{lost}", took.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_brief_summary_stays_short_however_much_has_failed() {
        let mut campaign = Campaign { runs: 500, ..Campaign::default() };
        let mut totals = Totals::default();
        for number in 0..40 {
            campaign.failures.insert(format!("signature-{number}"), (1, "storm".into(), crate::base::Seed(number)));
            totals.gaps.insert(format!("shard {number} is missing"));
        }

        let text = brief(&campaign, &totals, Duration::ZERO, "failures", Paint::PLAIN);

        assert!(text.lines().count() <= 14, "{text}");
        for part in ["failures/signature-0", "and 38 more failure signatures", "and 39 more problems", "40 failed"] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    #[test]
    fn a_hunt_without_faults_says_so() {
        let calm = Campaign { runs: 1, ..Campaign::default() };
        let stormy = Campaign { runs: 1, faults: [("kill".into(), (1, 1))].into(), ..Campaign::default() };
        for (campaign, end) in [(calm, "no fault was injected"), (stormy, "no failure")] {
            assert!(headline(&campaign, &Totals::default(), Duration::ZERO, Paint::PLAIN).ends_with(end));
        }
    }
}
