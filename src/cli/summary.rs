//! How the summary of a hunt is shown, for every system: one screen on a terminal, and the next command after it.

use std::path::Path;

use super::os;
use crate::driver::{Length, Replays, Screen, Summary, shell_word};
use crate::harness::report::hunt::Report;
use crate::harness::search::failures::{self, REPORT};

/// A summary fits a terminal of this height, with the prompt after it.
const ROWS: usize = 23;

/// How much of a summary is printed.
#[derive(Debug, Clone, Copy)]
pub struct Style {
    /// Whether the summary has all counters and tables.
    pub is_full: bool,
    /// Whether the summary has to fit one screen.
    is_brief: bool,
    is_quiet: bool,
}

impl Style {
    pub fn new(is_full: bool, is_quiet: bool) -> Self {
        Self { is_full, is_brief: os::out_is_terminal() && !is_full, is_quiet }
    }

    /// Prints a summary, the system's own tables, its last line, and what to do next. The last line is safe for a terminal.
    pub fn print(self, summary: &Summary, replays: &Replays<'_>, tables: &str, headline: &str) {
        let shrink = shrink_command(summary, replays);
        let hints = if self.is_brief { hints(shrink.clone(), replays) } else { Vec::new() };

        let length = if self.is_brief {
            let screen = Screen { rows: ROWS, columns: os::out_columns() };
            let taken = screen.rows_of(&hints) + screen.rows_of(&[headline.into()]);
            Length::Screen(Screen { rows: ROWS.saturating_sub(taken), ..screen })
        } else if self.is_full {
            Length::Full
        } else {
            Length::Plain
        };

        os::out(&summary.text(length, replays));
        os::painted(&format!("{tables}{headline}\n"));
        for hint in hints {
            os::out(&format!("{hint}\n"));
        }

        // Scripts read the verdict from the last line of standard output.
        if let Some(shrink) = shrink.filter(|_| !self.is_brief && !self.is_quiet) {
            os::err(&format!("next: {shrink}\n"));
        }
    }
}

fn word(path: &Path) -> String {
    shell_word(&path.to_string_lossy())
}

/// The command that shrinks the most severe failure.
fn shrink_command(summary: &Summary, Replays { program, folder, flags }: &Replays<'_>) -> Option<String> {
    let folder = (*folder)?;
    let mut folders = summary.to_shrink().into_iter().map(|signature| folder.join(signature));

    let failure = folders.find(|own| failures::plan(own).exists())?;
    Some(format!("{program} shrink {}{flags}", word(&failure)))
}

/// What a terminal shows after the last line of a summary.
fn hints(shrink: Option<String>, replays: &Replays<'_>) -> Vec<String> {
    let hunt = replays.folder.filter(|folder| folder.join(REPORT).exists());
    let Some(folder) = hunt else {
        return ["--full has the counters".into()].into_iter().chain(shrink.map(|it| format!("next: {it}"))).collect();
    };

    let counters = format!("{} merge {} --full", replays.program, word(folder));
    vec![
        format!("--full has the counters, and so does {}", word(&folder.join(REPORT))),
        format!("next: {}", shrink.unwrap_or(counters)),
    ]
}

/// Prints what no single run shows to standard error, beside output that has only the runs.
pub fn print_problems(summary: &Summary) {
    let problems = summary.problems.iter().map(|(verdict, why)| format!("{verdict}: {why}\n"));
    let warnings = summary.command_warnings.iter().map(|warning| format!("warning: {warning}\n"));
    let changes = summary.change_lines().into_iter().map(|line| line + "\n");
    os::err(&String::from_iter(problems.chain(changes).chain(warnings)));
}

/// Writes the HTML report beside the failure folders.
pub fn write_page(page: &Report<'_>, folder: &Path) {
    if let Err(error) = page.write(folder) {
        os::lost(&folder.join(REPORT).display().to_string(), &error);
    }
}
