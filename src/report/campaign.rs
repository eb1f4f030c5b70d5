//! The end of a hunt: how many storms, what failed and how to see it again, what acted, and whether the hunt bites.

use std::fmt::Write;
use std::time::Duration;

use super::Paint;
use super::table::{render, table};
use crate::base::thresholds::Threshold;
use crate::hunt::campaign::Campaign;
use crate::hunt::totals::Totals;
use crate::sim::outcome::crossing;

/// From so many storms on it is worth a word what none of them reached.
const MANY: u64 = 100;

/// Points of the code that storms should have led it to, and none did.
pub(super) fn never_reached(campaign: &Campaign) -> Vec<String> {
    if campaign.runs < MANY {
        return Vec::new();
    }
    let thresholds = Threshold::ALL.iter().copied().map(crossing).filter(|name| !campaign.reached.contains_key(name));
    campaign.missed().into_iter().map(str::to_owned).chain(thresholds).collect()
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
    out += &super::coverage::tables(totals);
    let shortfalls = totals.shortfalls();
    for why in &shortfalls {
        let _ = writeln!(out, "\n{}", paint.bad(&crate::base::visible_line(why)));
    }
    for kind in campaign.inert() {
        let _ =
            writeln!(out, "\n{}", paint.bad(&format!("`{kind}` never had an effect, so this hunt did not test it")));
    }
    let (planted, caught) = campaign.canaries;
    if campaign.blind() {
        let text = format!("the planted bug was caught in none of {planted} runs: this hunt proves nothing");
        let _ = writeln!(out, "\n{}", paint.bad(&text));
    } else if planted > 0 {
        let _ = writeln!(out, "\nself-test: a planted bug was detected in {caught} of {planted} runs (one is enough)");
    }
    let (runs, failed, kinds) = (campaign.runs, campaign.failed(), campaign.failures.len());
    let word = match failed {
        0 if !shortfalls.is_empty() => paint.bad("vacuous"),
        0 if totals.refused_losses > 0 => paint.bad("failed on data loss"),
        0 => paint.good("no failure"),
        _ => {
            paint.bad(&format!("{failed} failed, with {kinds} failure signature{}", if kinds == 1 { "" } else { "s" }))
        }
    };
    let lost = campaign
        .verdicts
        .get(&crate::oracle::Verdict::DataLoss)
        .map(|runs| format!("; {runs} lost data by design"))
        .unwrap_or_default();
    let _ = writeln!(out, "\n{runs} storms in {} s: {word}{lost}", took.as_secs());
    out
}
