//! Completes a test's failure folder: the shrunk plan, what the failure needs, and the reports.

use std::fmt::Write;
use std::io;
use std::path::Path;
use std::time::Duration;

use super::plan::Plan;
use super::system::Test;
use crate::driver::{Effort, Ending, Failure, OnExt4, report_shrunk};
use crate::harness::search::failures::{self, REPORT};
use crate::harness::search::hunt::{Hunt, Limits};
use crate::harness::search::{child, files};
use crate::harness::wording::counted;

/// The width of two runs side by side.
const COLUMNS: usize = 120;

/// Shrinks and explains the folder's plan for at most `time`, and writes the reports. Returns the text report and the replay command.
pub(super) fn finish(test: &Test<'_>, folder: &Path, signature: &str, time: Duration) -> io::Result<(String, String)> {
    let differs = || io::Error::other("its plan does not fail the same way again; is the test deterministic?");
    let whole = Plan::read(&failures::plan(folder)).map_err(io::Error::other)?;
    let mut failure = Failure::new(test, whole.value(), &Ending::failed(signature.into())).ok_or_else(differs)?;

    let clock = Hunt::new(Limits::default(), Duration::ZERO);
    let is_over = || clock.spent() >= time;
    let effort = Effort { jobs: child::cores(), is_over: &is_over, progress: &|_, _| {} };

    let path = failures::shrunk(&failures::plan(folder));
    let shrunk = failure.shrink(&path, &effort);
    let is_cut_short = is_over();
    shrunk.written?;
    let run =
        report_shrunk(test, folder)?.filter(|run| run.ending.signature() == Some(signature)).ok_or_else(differs)?;

    let mut text = format!("seed {} fails:\n\n{}\n", whole.seed, run.outcome.log);
    if shrunk.before == 0 {
        text += "The test has no storm faults to shrink.\n";
    } else {
        let cut_short = if is_cut_short { ", until the time for shrinking was over" } else { "" };
        let before = counted(shrunk.before, "fault", "faults");
        let _ = writeln!(text, "The storm shrank from {before} to {}{cut_short}.", shrunk.after);
    }
    let needs = failure.explain(&run.outcome, &effort).unwrap_or_default();
    for need in &needs {
        let _ = writeln!(text, "  It fails only if `{}` comes{}.", need.step, need.window);
    }
    if shrunk.before > 0 && is_over() {
        text += "  The time is over, so fewer faults may do, and an explanation may be missing; raise `shrink_for`.\n";
    }

    if let Some(pass) = failure.nearest_pass(&needs, &run.outcome, &effort) {
        let _ = writeln!(text, "\nIt passes if {}; {}", pass.change, pass.contrast.text(COLUMNS));
    }

    if run.outcome.answer.has_used_posix {
        let _ = writeln!(text, "{}", OnExt4::find(signature, |attempt| test.replay_on_ext4(&path, attempt)));
    }

    let command = test.call.selector() + &super::command::of_plan(test.name, &path);
    text += "\nTo keep the plan as a regression test, copy it into a folder, and add `.plans(FOLDER)` to `seeds(..)`.";
    text += "\nWith STORMGLASS_TRACE=FILE, a replay writes each disk call and message to that file.";
    let _ = write!(text, "\nTimeline: {}\nReplay:\n\n    {command}\n", folder.join(REPORT).display());
    files::write(&folder.join("report.txt"), &text)?;
    Ok((text, command))
}
