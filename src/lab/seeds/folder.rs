//! A test's failure folder: the plan, the shrunk plan, what the failure needs, and the HTML report.

use std::fmt::Write;
use std::io;
use std::path::Path;
use std::time::Duration;

use serde::Deserialize;

use super::plan::{Plan, line};
use super::system::Test;
use crate::harness::search::explain::window;
use crate::harness::search::failures::{self, REPORT};
use crate::harness::search::hunt::{Hunt, Limits};
use crate::harness::search::shrink::length;
use crate::harness::search::{System, Trials, child, files};

/// The command that runs a plan file.
pub(super) fn replay(test: &str, plan: &Path) -> String {
    let path = plan.to_string_lossy();
    let plain = path.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
    let quoted = if plain { path.into_owned() } else { format!("'{}'", path.replace('\'', r"'\''")) };
    format!("{}={quoted} cargo test {test} -- --exact", super::env::PLAN)
}

/// Shrinks and explains the folder's plan for at most `time`, and writes the reports. Returns the text report and the replay command.
pub(super) fn finish(test: &Test<'_>, folder: &Path, signature: &str, time: Duration) -> io::Result<(String, String)> {
    let whole = Plan::read(&failures::plan(folder)).map_err(io::Error::other)?;
    let clock = Hunt::new(Limits::default(), Duration::ZERO);
    let over = || clock.spent() >= time;
    let trials = Trials::new(test, signature.to_owned(), child::cores(), &|_| {});
    let least = trials.shrink(whole.value(), &over, |_| {});
    let (mut plan, path) = (Plan::deserialize(&least)?, failures::shrunk(&failures::plan(folder)));
    files::write(&path, &plan.text())?;
    let run = test.report(&path, &folder.join(REPORT));
    if test.cause(&run).as_deref() != Some(signature) {
        return Err(io::Error::other("its plan does not fail the same way again; is the test deterministic?"));
    }

    plan.cuts.clone_from(&run.answer.cuts);
    files::write(&path, &plan.text())?;

    let mut text = format!("seed {} fails:\n\n{}\n", plan.seed, run.log);
    let (before, after) = (length(&whole.value()), length(&least));
    if before == 0 {
        text += "The test has no storm faults to shrink.\n";
    } else {
        let cut_short = if over() { ", until the time for shrinking was over" } else { "" };
        let _ = writeln!(text, "The storm shrank from {before} faults to {after}{cut_short}.");
    }
    for part in trials.explain(&least, &over).unwrap_or_default() {
        let at = run.answer.times.get(part.at).copied().unwrap_or_default();
        let _ = writeln!(text, "  It fails only if `{}` comes{}.", line(&plan.steps[part.at]), window(&part, at));
    }
    let command = test.call.selector() + &replay(test.name, &path);
    let _ = write!(text, "\nTimeline: {}\nReplay:\n\n    {command}\n", folder.join(REPORT).display());
    files::write(&folder.join("report.txt"), &text)?;
    Ok((text, command))
}
