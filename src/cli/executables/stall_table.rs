//! The table of a file system's assessment. It has the figures of the built-in cache's table.

use std::collections::BTreeMap;

use serde::Serialize;
use stormglass_cache_sim::outcome::Table;
use stormglass_cache_sim::outcome::outage::{Outage, Spread};
use stormglass_cache_sim::report::assess::{STALLS, times};
use stormglass_programs::{Outcome, Verdict};

const COLUMNS: [&str; 6] = ["FAILURE", "RUNS", "READS", "WRITES", "FAILED CALLS", "RUNS WITH LOSS OR FAILURE"];

/// What the runs of one failure have measured.
#[derive(Serialize)]
pub struct Figures {
    runs: usize,
    reads: Option<Spread>,
    writes: Option<Spread>,
    /// How many runs had each verdict other than a pass.
    verdicts: BTreeMap<Verdict, usize>,
}

impl Figures {
    pub fn of(outcomes: &[&Outcome]) -> Self {
        let mut outages = [Vec::new(), Vec::new()];
        let mut verdicts = BTreeMap::new();

        for outcome in outcomes {
            if outcome.verdict != Verdict::Pass {
                *verdicts.entry(outcome.verdict).or_default() += 1;
            }

            // A run that a failure has cut short has not seen the end of its stalls.
            let is_cut_short = ![Verdict::Pass, Verdict::DataLoss, Verdict::SafetyViolation].contains(&outcome.verdict);
            for (traffic, outages) in outcome.traffic().iter().zip(&mut outages).filter(|(own, _)| own.calls > 0) {
                outages.push(Outage {
                    calls: traffic.calls,
                    failed: traffic.failed_calls,
                    longest_stall_ms: traffic.longest_stall.as_millis() as u64,
                    unrecovered: traffic.stalled_hosts.max(is_cut_short.into()),
                });
            }
        }

        let [reads, writes] = outages.map(Spread::of);
        Self { runs: outcomes.len(), reads, writes, verdicts }
    }

    fn cells(&self) -> [String; 5] {
        let spreads = || self.reads.iter().chain(&self.writes);
        let failed_calls: u64 = spreads().map(|spread| spread.failed).sum();
        let calls: u64 = spreads().map(|spread| spread.calls).sum();

        let verdicts = Vec::from_iter(self.verdicts.iter().map(|(verdict, runs)| format!("{verdict} in {runs}")));
        let verdicts = if verdicts.is_empty() { "none".into() } else { verdicts.join(", ") };
        [self.runs.to_string(), times(self.reads), times(self.writes), format!("{failed_calls} of {calls}"), verdicts]
    }
}

/// A failure that was not run has no figures.
pub fn table(rows: Vec<(String, Option<&Figures>)>) -> Table {
    let row = |(name, figures): (String, Option<&Figures>)| {
        let cells = figures.map_or_else(|| ["0", "-", "-", "-", "-"].map(String::from), Figures::cells);
        [name].into_iter().chain(cells).collect()
    };
    let title = format!("{STALLS}; + marks a lower bound");
    Table { title, columns: COLUMNS.map(String::from).into(), rows: rows.into_iter().map(row).collect() }
}
