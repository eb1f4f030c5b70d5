//! What many runs checked, skipped and lost, as tables.

use std::path::Path;

use super::table::{render, table};
use crate::oracle::coverage::{LossKind, Reason, Skipped};
use crate::oracle::judge::ORACLES;
use crate::outcome::Table;
use crate::outcome::totals::{Facts, Sum, Totals};

/// Such as `3 blocked, 1 not-due`.
pub(super) fn reasons(skipped: &Skipped) -> String {
    skipped.iter().map(|(reason, facts)| format!("{facts} {reason}")).collect::<Vec<_>>().join(", ")
}

/// The tables that have rows, each after an empty line.
pub(crate) fn tables(totals: &Totals) -> String {
    titled(totals)
        .iter()
        .filter(|table| !table.rows.is_empty())
        .map(|table| format!("\n{}", render(table, 0)))
        .collect()
}

pub(super) fn titled(totals: &Totals) -> [Table; 6] {
    let all = totals.overall();
    let oracles = ORACLES.iter().filter_map(|oracle| {
        let facts = all.oracles.get(oracle.id).filter(|facts| **facts != Facts::default())?;
        Some(vec![
            format!("{} {}", oracle.id, oracle.promise),
            facts.checked.to_string(),
            facts.violated.to_string(),
            reasons(&facts.skipped),
        ])
    });
    let skips = |hazard: bool| {
        let row = |(reason, runs): (&Reason, &u64)| {
            vec![reason.to_string(), runs.to_string(), all.skipped(*reason).to_string(), reason.meaning().into()]
        };
        all.runs_skipping.iter().filter(|(reason, _)| reason.is_upstream_hazard() == hazard).map(row).collect()
    };
    let losses = all.losses.iter().map(|(fault, lost)| {
        let count = |kind| lost.get(&kind).copied().unwrap_or(0).to_string();
        vec![fault.clone(), count(LossKind::Metadata), count(LossKind::File)]
    });
    let columns = [
        "SCENARIO",
        "RUNS",
        "DURABILITY",
        "FILES",
        "REPLAYED",
        "TOLERATED",
        "RESTORED",
        "CHECKED",
        "VIOLATED",
        "SKIPPED",
    ];
    [
        table("Oracle coverage", &["ORACLE", "CHECKED", "VIOLATED", "SKIPPED"], oracles.collect()),
        table("Skipped checks", &["SKIPPED AS", "RUNS", "FACTS", "MEANING"], skips(false)),
        table("Upstream hazards", &["UPSTREAM HAZARD", "RUNS", "FACTS", "MEANING"], skips(true)),
        table("Data lost by design", &["LOST BY DESIGN TO", "JOURNALS", "FILES"], losses.collect()),
        table(
            "Failovers and status fields",
            &["SCENARIO", "LEADER CHANGED", "CHANGES PER RUN", "STATUS COMPARED"],
            totals.scenarios.iter().filter_map(failover_row).collect(),
        ),
        table("Coverage by scenario", &columns, totals.scenarios.iter().map(scenario_row).collect()),
    ]
}

fn scenario_row((path, sum): (&String, &Sum)) -> Vec<String> {
    let name = name(path);
    let total = |count: fn(&Facts) -> u64| sum.oracles.values().map(count).sum::<u64>().to_string();
    let shares =
        [sum.runs, sum.files, sum.operations, sum.within_tolerance, sum.restores].map(|share| share.to_string());
    let facts =
        [total(|facts| facts.checked), total(|facts| facts.violated), total(|facts| facts.skipped.values().sum())];
    [name, sum.runs.of.to_string()].into_iter().chain(shares).chain(facts).collect()
}

fn name(path: &str) -> String {
    Path::new(path).file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

fn failover_row((path, sum): (&String, &Sum)) -> Option<Vec<String>> {
    let tenths = (sum.leader_changes * 10).checked_div(sum.failovers.of);
    let changes = tenths.map_or("-".into(), |tenths| format!("{}.{}", tenths / 10, tenths % 10));
    (sum.failovers.of + sum.status.of > 0)
        .then(|| vec![name(path), sum.failovers.to_string(), changes, sum.status.to_string()])
}
