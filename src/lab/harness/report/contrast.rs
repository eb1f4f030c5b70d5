//! How a failing run differs from a passing one, by the log lines and the requests in their HTML reports.
//!
//! After their first difference, two runs differ in every time and in most numbers. So only the lines count whose words
//! the other run never has.

use std::collections::BTreeSet;
use std::fmt::Write;

use serde::{Deserialize, Serialize};

use super::page::data_of;
use crate::base::{SimTime, visible_line};
use crate::harness::search::probe::host_kind;

/// So many lines of each run are shown.
const SHOWN: usize = 8;
/// A longer line is cut off after so many characters.
const LONGEST: usize = 240;
const NARROWEST_COLUMN: usize = 30;
const BETWEEN_COLUMNS: &str = " | ";

/// What this module reads of a report. The times are microseconds.
#[derive(Deserialize)]
struct Page {
    hosts: Vec<String>,
    logs: Vec<(u64, i64, String, String)>,
    operations: Vec<Request>,
    faults: Vec<Fault>,
}

#[derive(Deserialize)]
struct Request {
    host: i64,
    from: u64,
    until: Option<u64>,
    call: String,
    outcome: Option<String>,
}

#[derive(Deserialize)]
struct Fault {
    at: u64,
    text: String,
}

/// A log line, a request with its answer, or a fault.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Line {
    seconds: f64,
    host: String,
    text: String,
}

/// Two runs side by side.
#[derive(Debug, Serialize)]
pub struct Contrast {
    /// When they first differ.
    seconds: f64,
    /// The first lines that only the failing run has.
    failing: Vec<Line>,
    /// The same of the passing run.
    passing: Vec<Line>,
}

impl Line {
    /// A word with a digit is a time, a number or an ID. Replicas count as one host, since another one may lead.
    fn words(&self) -> Vec<&str> {
        let words = self.text.split(|letter: char| !letter.is_alphanumeric());
        let lasting = words.filter(|word| !word.is_empty() && !word.contains(|letter: char| letter.is_ascii_digit()));
        [host_kind(&self.host)].into_iter().chain(lasting).collect()
    }

    /// In rows of at most `width` characters.
    fn rows(&self, width: usize) -> Vec<String> {
        const INDENT: &str = "  ";

        let Self { seconds, host, text } = self;
        let whole = format!("{seconds:.3} {host} {text}");
        let whole = Vec::from_iter(visible_line(&whole).chars().take(LONGEST));

        let (first, rest) = whole.split_at(width.min(whole.len()));
        let later = rest.chunks(width - INDENT.len()).map(|row| format!("{INDENT}{}", String::from_iter(row)));
        [String::from_iter(first)].into_iter().chain(later).collect()
    }
}

fn lines_of(page: &str) -> Option<Vec<Line>> {
    let Page { hosts, logs, operations, faults } = crate::erased::from_json(data_of(page)?).ok()?;
    let line = |micros: u64, host: i64, text: String| Line {
        seconds: SimTime(micros * 1000).elapsed().as_secs_f64(),
        host: usize::try_from(host).ok().and_then(|host| hosts.get(host)).map_or_else(|| "-".into(), String::clone),
        text,
    };

    let mut lines = Vec::from_iter(faults.into_iter().map(|fault| line(fault.at, -1, format!("fault {}", fault.text))));

    // The starts and the ends of processes follow from the faults.
    let logs = logs.into_iter().filter(|(.., text)| !text.starts_with("boot ") && !text.starts_with("exit "));
    lines.extend(logs.map(|(at, host, _, text)| line(at, host, text)));
    // A request without an answer has no time at which the runs differ.
    for Request { host, from, until, call, outcome } in operations {
        if let Some((until, answer)) = until.filter(|until| *until > from).zip(outcome) {
            lines.push(line(until, host, format!("{call} → {answer}")));
        }
    }

    lines.sort_by(|one, other| one.seconds.total_cmp(&other.seconds));
    Some(lines)
}

/// The first line with each new set of words.
fn unlike(own: &[Line], other: &[Line]) -> Vec<Line> {
    let mut known = BTreeSet::from_iter(other.iter().map(Line::words));
    own.iter().filter(|line| known.insert(line.words())).take(SHOWN).cloned().collect()
}

impl Contrast {
    /// Of two HTML reports; none if their runs have the same lines.
    pub fn of_pages(failing: &str, passing: &str) -> Option<Self> {
        Self::of(&lines_of(failing)?, &lines_of(passing)?)
    }

    fn of(failing: &[Line], passing: &[Line]) -> Option<Self> {
        let common = failing.iter().zip(passing).take_while(|(one, other)| one == other).count();
        let firsts = [failing.get(common), passing.get(common)];
        let seconds = firsts.iter().flatten().map(|line| line.seconds).reduce(f64::min)?;

        let own = Self {
            seconds,
            failing: unlike(&failing[common..], passing),
            passing: unlike(&passing[common..], failing),
        };
        if own.failing.is_empty() && own.passing.is_empty() {
            let [failing, passing] = firsts.map(|line| Vec::from_iter(line.cloned()));
            return Some(Self { seconds, failing, passing });
        }
        Some(own)
    }

    /// Two columns that together fit this width.
    pub fn text(&self, columns: usize) -> String {
        let width = (columns.saturating_sub(BETWEEN_COLUMNS.len()) / 2).max(NARROWEST_COLUMN);
        let column = |title: &str, lines: &[Line]| {
            Vec::from_iter([title.to_owned()].into_iter().chain(lines.iter().flat_map(|line| line.rows(width))))
        };
        let left = column("only the failing run has", &self.failing);
        let right = column("only the passing run has", &self.passing);

        let mut text = format!("the two runs first differ at {:.3} s\n", self.seconds);
        for row in 0..left.len().max(right.len()) {
            let [left, right] = [&left, &right].map(|column| column.get(row).map_or("", String::as_str));
            let _ = writeln!(text, "{}", format!("{left:width$}{BETWEEN_COLUMNS}{right}").trim_end());
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each line is `SECONDS HOST TEXT`.
    fn run(lines: &[&str]) -> Vec<Line> {
        let line = |line: &&str| {
            let (seconds, rest) = line.split_once(' ').unwrap();
            let (host, text) = rest.split_once(' ').unwrap();
            Line { seconds: seconds.parse().unwrap(), host: host.into(), text: text.into() }
        };
        lines.iter().map(line).collect()
    }

    #[test]
    fn other_times_numbers_and_replicas_make_no_difference() {
        let failing = run(&[
            "1 db-1 ready",
            "2 - fault kill",
            "3 db-1 read 7 keys",
            "4 db-1 the log is torn at 9",
            "5 db-1 the log is torn at 8",
        ]);
        let passing =
            run(&["1 db-1 ready", "2.5 - fault kill", "3.5 db-2 read 9 keys", "4.5 db-2 ready", "6 db-2 serving"]);

        let expected = "the two runs first differ at 2.000 s\n\
                        only the failing run has       | only the passing run has\n\
                        4.000 db-1 the log is torn at  | 6.000 db-2 serving\n  \
                        9                            |\n";
        assert_eq!(Contrast::of(&failing, &passing).unwrap().text(40), expected);
        assert!(Contrast::of(&failing, &failing).is_none());
    }

    #[test]
    fn runs_with_the_same_words_show_their_first_other_line() {
        let contrast = Contrast::of(&run(&["1 db read 7 keys"]), &run(&["1 db read 9 keys"])).unwrap();
        assert_eq!([&contrast.failing[0].text, &contrast.passing[0].text], ["read 7 keys", "read 9 keys"]);
    }
}
