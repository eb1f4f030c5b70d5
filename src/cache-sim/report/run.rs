//! The report of one run. Its last line is the trace hash.
//!
//! What the user came for comes last, where the terminal stops: the violations, the verdict, the command that shows the
//! run again.

use std::fmt::Write;

use super::Paint;
use super::table::{render, table};
use crate::base::{SimTime, visible, visible_line};
use crate::oracle::{FaultEffect, OracleReport, Verdict};
use crate::outcome::signature::LOST_TO_KNOWN;
use crate::outcome::{Failover, LOST_PATH, Outcome, PhaseTime, Stuck, TOUCHED};
use crate::scenario::ExpectedVerdict;
use crate::world::engine::EngineKind;

/// The whole report. `program` is how this program was called, for the command that shows a run again.
pub fn report(outcome: &Outcome, program: &str, paint: Paint) -> String {
    let title = format!("{}, seed {}", visible_line(&outcome.scenario), outcome.seed);
    let mut out = format!("{}\n", paint.strong(&title));
    screens(&mut out, outcome, paint);
    phases(&mut out, outcome, paint);
    failovers(&mut out, outcome, paint);
    faults(&mut out, outcome, paint);
    for end in outcome.tables.iter().filter(|table| ![Stuck::TITLE, TOUCHED, LOST_PATH].contains(&&*table.title)) {
        section(&mut out, &end.title, paint);
        out += &render(end, 2);
    }
    oracles(&mut out, outcome, paint);
    counters(&mut out, outcome, paint);
    out.push_str(&ending(outcome, program, paint));
    out
}

/// Violations, the command that shows the run again if it did not end as declared, and the trace hash.
pub fn ending(outcome: &Outcome, program: &str, paint: Paint) -> String {
    let mut out = String::new();
    if let Some(stuck) = Stuck::of(outcome) {
        section(&mut out, Stuck::TITLE, paint);
        let _ = writeln!(out, "  {}", visible_line(&stuck.to_string()));
    }
    if !outcome.violations.is_empty() {
        section(&mut out, "violations", paint);
        for (index, (violation, count)) in outcome.found().enumerate() {
            let text = violation.to_string();
            let (name, rest) = text.split_once(": ").unwrap_or((&text, ""));
            let times = if count > 1 { format!(", {count} times, first") } else { String::new() };
            let _ = writeln!(out, "  {}{times}: {}", paint.bad(name), visible(rest));
            let Some(&at) = outcome.violation_times.get(index) else { continue };
            if let Some(touched) = outcome.tables.iter().find(|table| index == 0 && table.title == TOUCHED) {
                let heading = format!("seen at {}; {TOUCHED}:", seconds(at));
                let _ = write!(out, "    {}\n{}", paint.faint(&heading), render(touched, 6));
            } else {
                let _ = writeln!(out, "    {}", paint.faint(&visible_line(&circumstances(outcome, at))));
            }
        }
    }
    let lost_path = outcome.lost_path();
    if !lost_path.is_empty() {
        section(&mut out, LOST_PATH, paint);
        for sentence in lost_path {
            let _ = writeln!(out, "  {}", visible_line(&sentence));
        }
    }
    losses(&mut out, outcome, paint);
    if !outcome.notes.is_empty() {
        section(&mut out, "notes", paint);
        for note in &outcome.notes {
            let _ = writeln!(out, "  {}", visible(note));
        }
    }
    let _ = writeln!(out, "\n{}", headline(outcome, paint));
    if outcome.engine == EngineKind::Live {
        return out;
    }
    if !outcome.as_declared() {
        let _ = writeln!(out, "reproduce: {}", outcome.reproduce(program));
    }
    let _ = writeln!(out, "trace {}", outcome.trace_hash);
    out
}

/// The time of a violation, and the last faults and commands that had an effect before it.
fn circumstances(outcome: &Outcome, at: SimTime) -> String {
    let faults = outcome.faults.iter().filter(|fault| fault.effects > 0).map(|fault| (fault.at, fault.fault.clone()));
    let commands = outcome.screens.iter().filter(|screen| changes_the_cluster(&screen.command));
    let commands = commands.map(|screen| (screen.at, screen.command.clone()));

    let lists = [last_steps("faults", faults, at), last_steps("commands", commands, at)];
    let lists: Vec<String> = lists.into_iter().flatten().collect();
    let after = if lists.is_empty() { "before any fault".into() } else { lists.join("; ") };

    format!("seen at {}; {after}", seconds(at))
}

/// The latest of these steps until that time, if there are any.
fn last_steps(kind: &str, steps: impl DoubleEndedIterator<Item = (SimTime, String)>, until: SimTime) -> Option<String> {
    const LISTED: usize = 3;

    let latest = steps.rev().filter(|(at, _)| *at <= until).take(LISTED);
    let listed: Vec<String> = latest.map(|(at, step)| format!("`{step}` at {}", seconds(at))).collect();

    (!listed.is_empty()).then(|| format!("last {kind}: {}", listed.join(", ")))
}

/// Whether a command line changes objects of Kubernetes, or the quorum of the masters.
fn changes_the_cluster(command: &str) -> bool {
    const VERBS: &str = "annotate apply cordon create delete drain label patch replace restart scale set taint undo";
    let has = |wanted: &str| command.split_whitespace().any(|word| word == wanted);

    has("kubectl") && VERBS.split(' ').any(has) || has("quorum") && (has("remove") || has("elect"))
}

/// `goosefs-leader-crash, seed 7: pass`, and what was declared where that is something else.
pub fn headline(outcome: &Outcome, paint: Paint) -> String {
    let word = outcome.verdict.to_string();
    let found = match (outcome.verdict, outcome.as_declared()) {
        (_, false) => paint.bad(&word),
        (Verdict::Pass, true) => paint.good(&word),
        (_, true) => paint.warn(&word),
    };
    let declared = match (&outcome.expected, outcome.as_declared()) {
        (ExpectedVerdict::Pass, _) => String::new(),
        (_, true) => ", as the scenario declares".into(),
        (ExpectedVerdict::ByBudget, _) => String::new(),
        (ExpectedVerdict::Unavailable, false) => ", but the scenario declares expected unavailability".into(),
        (ExpectedVerdict::DataLoss, false) => ", but the scenario declares data loss".into(),
        (ExpectedVerdict::Violation(names), false) => format!(", but the scenario declares {}", names.join(" or ")),
    };
    let lost = match outcome.counters.get(LOST_TO_KNOWN) {
        None => String::new(),
        Some(1) => paint.warn("; 1 file was lost to a known bug"),
        Some(files) => paint.warn(&format!("; {files} files were lost to known bugs")),
    };
    format!(
        "{}, seed {}: {found}{}{lost}",
        paint.strong(&visible_line(&outcome.scenario)),
        outcome.seed,
        visible_line(&declared)
    )
}

/// What was lost by design, and the upstream hazards that the run met.
fn losses(out: &mut String, outcome: &Outcome, paint: Paint) {
    const LISTED: usize = 10;
    const FILES_NAMED: usize = 20;
    let losses = &outcome.coverage.losses;
    if !losses.is_empty() {
        section(out, "data loss", paint);
    }
    for loss in losses.iter().take(LISTED) {
        let _ = writeln!(out, "  {}", visible_line(&loss.to_string()));
    }
    if losses.len() > LISTED {
        let _ = writeln!(out, "  and {} more; --format json lists all", losses.len() - LISTED);
    }
    if let Some(files) = outcome.coverage.restore.as_ref().filter(|_| !losses.is_empty()) {
        for sentence in files.sentences(FILES_NAMED) {
            let _ = writeln!(out, "  {}", visible_line(&sentence));
        }
    }
    let hazards = outcome.coverage.hazards();
    if !hazards.is_empty() {
        section(out, "known upstream hazards", paint);
    }
    for hazard in hazards {
        let _ = writeln!(out, "  {hazard}: {}", hazard.meaning());
    }
}

fn section(out: &mut String, title: &str, paint: Paint) {
    let _ = writeln!(out, "\n{}", paint.strong(title));
}

/// `12.345 s`.
fn seconds(at: SimTime) -> String {
    format!("{at:.3} s")
}

fn phases(out: &mut String, outcome: &Outcome, paint: Paint) {
    if outcome.phases.is_empty() {
        return;
    }
    section(out, "phases", paint);
    let row = |p: &PhaseTime| {
        let took = (p.until - p.from).as_secs_f64();
        vec![p.phase.to_string(), seconds(p.from), seconds(p.until), format!("{took:.3} s")]
    };
    let rows = outcome.phases.iter().map(row).collect();
    *out += &render(&table("phases", &["PHASE", "FROM", "UNTIL", "TOOK"], rows), 2);
}

fn screens(out: &mut String, outcome: &Outcome, paint: Paint) {
    for screen in &outcome.screens {
        let title = if screen.name == screen.command { String::new() } else { format!("  ({})", screen.name) };
        let at = paint.faint(&format!("[{}]", seconds(screen.at)));
        let (host, title) = (visible_line(&screen.host), visible_line(&title));
        let _ = writeln!(out, "\n{at} {host}$ {}{title}", paint.strong(&screen.command));
        for line in visible(&screen.text).lines() {
            let _ = writeln!(out, "  {line}");
        }
        if screen.status != 0 {
            let _ = writeln!(out, "  {}", paint.bad(&format!("exit status {}", screen.status)));
        }
    }
}

fn failovers(out: &mut String, outcome: &Outcome, paint: Paint) {
    if !outcome.failovers.is_empty() {
        section(out, "failovers", paint);
        for failover in &outcome.failovers {
            // Without a new leader, the old one may have gone on serving.
            let idle = failover.new_leader.is_some() && failover.serving_at.is_none();
            let served = if idle { ", and no change was acknowledged since" } else { "" };
            let _ = writeln!(out, "  {}{served}", failover_line(failover));
        }
    }
}

/// One failover in one line, fit for a terminal.
pub fn failover_line(failover: &Failover) -> String {
    let after = |at: SimTime| format!("{:.3} s", (at - failover.killed_at).as_secs_f64());
    let mut line = format!("{} hit {} at {}", failover.fault, failover.old_leader, seconds(failover.killed_at));
    let _ = match (&failover.new_leader, failover.new_leader_at) {
        (Some(leader), Some(at)) => write!(line, "; {leader} leads after {}", after(at)),
        _ => write!(line, "; no new leader followed"),
    };
    if let Some(at) = failover.serving_at {
        let _ = write!(line, ", acknowledges a change after {}", after(at));
    }
    visible_line(&line).into_owned()
}

fn faults(out: &mut String, outcome: &Outcome, paint: Paint) {
    if outcome.faults.is_empty() {
        return;
    }
    section(out, "faults", paint);
    let row = |effect: &FaultEffect| {
        let done = match &effect.skipped {
            Some(why) => format!("skipped: {why}"),
            None => format!("{}: {}", effect.counted, effect.effects),
        };
        vec![seconds(effect.at), effect.fault.clone(), done]
    };
    let rows = outcome.faults.iter().map(row).collect();
    *out += &render(&table("faults", &["AT", "FAULT", "EFFECT"], rows), 2);
}

fn oracles(out: &mut String, outcome: &Outcome, paint: Paint) {
    if outcome.oracles.is_empty() {
        return;
    }
    section(out, "oracles", paint);
    let row = |oracle: &OracleReport| {
        let skipped = outcome.coverage.skipped.get(&oracle.id).map(super::coverage::reasons).unwrap_or_default();
        vec![
            oracle.id.clone(),
            oracle.checks.to_string(),
            oracle.violations.to_string(),
            oracle.promise.clone(),
            skipped,
        ]
    };
    let rows = outcome.oracles.iter().map(row).collect();
    *out += &render(&table("oracles", &["ID", "CHECKS", "VIOLATIONS", "INVARIANT", "SKIPPED"], rows), 2);
    let (files, operations) = (outcome.coverage.files, outcome.coverage.operations);
    let _ = writeln!(
        out,
        "  {} of {} files checked, {} of {} operations replayed",
        files.part, files.of, operations.part, operations.of
    );
}

fn counters(out: &mut String, outcome: &Outcome, paint: Paint) {
    section(out, "counters", paint);
    let own = [
        ("simulated seconds".to_string(), format!("{:.3}", outcome.ended)),
        ("events".into(), outcome.events.to_string()),
        ("escapes to getrandom".into(), outcome.escapes.getrandom.to_string()),
        ("escapes to clocks".into(), outcome.escapes.clock.to_string()),
    ];
    let counted = outcome.counters.iter().map(|(name, n)| (name.clone(), n.to_string()));
    let rows: Vec<(String, String)> =
        own.into_iter().filter(|_| outcome.engine != EngineKind::Live).chain(counted).collect();
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    for (name, value) in rows {
        let _ = writeln!(out, "  {name:<width$}  {value}");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::oracle::Violation;
    use crate::outcome::tests::sample;
    use crate::report::sweep;

    #[test]
    fn a_pass_tells_of_the_files_that_known_bugs_have_lost() {
        let mut outcome = sample();
        outcome.counters.insert(LOST_TO_KNOWN.into(), 2);

        assert!(headline(&outcome, Paint::PLAIN).ends_with("; 2 files were lost to known bugs"));
    }

    #[test]
    fn the_last_line_is_the_trace_hash_and_a_failure_says_how_to_see_it_again() {
        let mut outcome = sample();
        let text = report(&outcome, "stormglass", Paint::PLAIN);
        assert_eq!(text.lines().last(), Some("trace 0000000000000000000000000000002a"));
        assert!(!text.contains("reproduce:") && !text.contains('\x1b'), "{text}");
        outcome.verdict = Verdict::SafetyViolation;
        let text = report(&outcome, "stormglass", Paint::PLAIN);
        assert!(text.contains("reproduce: stormglass run 'a b/story.yaml' --seed 7\n"), "{text}");
        let planted = Outcome { plant: Some("late-pin".into()), ..outcome.clone() };
        assert!(report(&planted, "stormglass", Paint::PLAIN).contains("--seed 7 --plant late-pin\n"));
        assert_eq!(text.lines().last(), Some("trace 0000000000000000000000000000002a"));
    }

    #[test]
    fn colours_change_nothing_but_colours() {
        let painted = report(&sample(), "stormglass", Paint::new(true));
        let mut plain = String::new();
        for part in painted.split('\x1b') {
            plain += part.strip_prefix('[').and_then(|p| p.split_once('m')).map_or(part, |(_, rest)| rest);
        }
        assert_eq!(plain, report(&sample(), "stormglass", Paint::PLAIN));
    }

    /// All strings of a JSON value.
    fn strings<'v>(value: &'v mut Value, all: &mut Vec<&'v mut String>) {
        match value {
            Value::String(text) => all.push(text),
            Value::Array(values) => values.iter_mut().for_each(|value| strings(value, all)),
            Value::Object(fields) => fields.values_mut().for_each(|value| strings(value, all)),
            _ => {}
        }
    }

    #[test]
    fn no_text_of_an_outcome_speaks_to_the_terminal() {
        let what = "it ended".to_owned();
        let sample = Outcome {
            verdict: Verdict::SafetyViolation,
            violations: vec![Violation::NothingChecked { what }],
            ..sample()
        };
        let mut value = serde_json::to_value(sample).unwrap();
        let mut count = 0;
        let mut hostile = 0;
        loop {
            let mut changed = value.clone();
            let mut all = Vec::new();
            strings(&mut changed, &mut all);
            let Some(text) = all.into_iter().nth(count) else { break };
            text.push_str("\x1b[2J\u{202e}");
            // The words of enumerations stay as they are.
            if serde_json::from_value::<Outcome>(changed.clone()).is_ok() {
                (value, hostile) = (changed, hostile + 1);
            }
            count += 1;
        }
        assert!(hostile > 15, "{hostile} of {count}");
        let outcome: Outcome = serde_json::from_value(value).unwrap();
        let text = report(&outcome, "stormglass", Paint::PLAIN)
            + &sweep::summary(std::slice::from_ref(&outcome), "stormglass", Paint::PLAIN);
        let shown = text.replace('\n', " ");
        assert_eq!(crate::base::visible_line(&shown), shown);
    }

    #[test]
    fn a_report_shows_phases_screens_failovers_and_effects() {
        insta::with_settings!({ snapshot_path => "../../../snapshots/report", prepend_module_to_snapshot => false }, {
            insta::assert_snapshot!("run", report(&sample(), "stormglass", Paint::PLAIN));
        });
    }
}
