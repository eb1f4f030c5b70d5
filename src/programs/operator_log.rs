//! What an operator has written and logged around a fault, beside what it has done at that time without faults.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// It keeps no more lines. Its log lines stop at half of that number.
const MOST_LINES: usize = 40_000;
/// A report shows so many writes before a fault, and so many after it.
const WRITES_BEFORE: usize = 3;
const WRITES_AFTER: usize = 7;
/// It shows at most so many log lines between two other lines.
const LOG_LINES: usize = 2;
/// The most bytes of a log line.
const WIDTH: usize = 180;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Kind {
    /// A pod's write, or the refusal of one.
    Write,
    /// A write of the scenario's `changes`.
    Change,
    Fault,
    Log,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Line {
    /// In simulated seconds.
    at: f64,
    kind: Kind,
    /// Of a log line: the host that has printed it.
    host: String,
    text: String,
}

#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct OperatorLog(Vec<Line>);

/// The first word of a text, and the rest.
fn split_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.trim_start().split_once(' ').unwrap_or((text, ""));
    (word, rest.trim_start())
}

/// Of a line in JSON, the message and the error say more than the first bytes do.
fn gist(line: &str) -> String {
    let fields: Value = serde_json::from_str(line).unwrap_or_default();
    let parts = Vec::from_iter(["msg", "message", "error", "err"].iter().filter_map(|key| fields[key].as_str()));

    // The escapes stay, so that a line break in a message does not end the line.
    let escaped = |part: &&str| Value::from(*part).to_string().trim_matches('"').to_owned();
    let mut text = if parts.is_empty() { line.into() } else { Vec::from_iter(parts.iter().map(escaped)).join(": ") };
    text.truncate(text.floor_char_boundary(WIDTH));
    text
}

impl OperatorLog {
    /// Whether a line of the log tells of what an operator does all the time: it reads, hears of events, renews its lock, and
    /// writes what is there already.
    pub fn is_routine(line: &str) -> bool {
        let (_, text) = split_word(split_word(line).1);
        let Some(call) = text.strip_prefix("api ") else { return false };

        call.starts_with("read ") || call.starts_with("event ") || call.starts_with("write ") && call.ends_with(')')
    }

    /// Takes a line of the log: its time, its host if it has one, and its text.
    pub fn add(&mut self, line: &str) {
        let (time, rest) = split_word(line);
        let (host, said) = split_word(rest);
        let Ok(at) = time.parse() else { return };

        let (kind, text) = match said.strip_prefix("api ").map(split_word) {
            _ if Self::is_routine(line) => return,
            _ if host == "fault" => (Kind::Fault, said.to_owned()),
            Some(("change", change)) => (Kind::Change, change.into()),
            Some((_, call)) => (Kind::Write, split_word(call).1.into()),
            None => {
                let Some((_, message)) = said.split_once(": ") else { return };
                (Kind::Log, gist(message))
            }
        };

        // Of equal writes in a row, the first one stands for all.
        if kind == Kind::Write && self.0.iter().rfind(|own| own.kind != Kind::Log).is_some_and(|last| last.text == text)
        {
            return;
        }

        let room = if kind == Kind::Log { MOST_LINES / 2 } else { MOST_LINES };
        if self.0.len() < room {
            self.0.push(Line { at, kind, host: host.into(), text });
        }
    }

    /// Without the log lines of any other host.
    pub fn of_hosts(&self, hosts: &BTreeSet<String>) -> Self {
        Self(self.0.iter().filter(|line| line.kind != Kind::Log || hosts.contains(&line.host)).cloned().collect())
    }

    fn of_kind(&self, kind: Kind) -> impl DoubleEndedIterator<Item = &Line> {
        self.0.iter().filter(move |line| line.kind == kind)
    }

    /// The time of its first write that the other log has less often. The number of writes to a status depends on timing.
    fn first_surplus(&self, other: &Self) -> Option<f64> {
        let mut left: BTreeMap<&str, usize> = BTreeMap::new();
        for line in other.of_kind(Kind::Write) {
            *left.entry(&line.text).or_default() += 1;
        }

        for line in self.of_kind(Kind::Write).filter(|line| !line.text.contains("/status ")) {
            match left.get_mut(line.text.as_str()) {
                Some(count @ 1..) => *count -= 1,
                _ => return Some(line.at),
            }
        }
        None
    }

    /// The lines for a report. They are about the last fault before the harm, or else before the first write in which the
    /// two logs differ. None if no fault has come, or no pod has written.
    pub fn beside(&self, calm: Option<&Self>, harm_at: Option<f64>) -> Option<String> {
        let of_calm = calm.iter().flat_map(|calm| [self.first_surplus(calm), calm.first_surplus(self)]);
        let parting = harm_at.or(of_calm.flatten().min_by(f64::total_cmp));

        let before_parting = self.of_kind(Kind::Fault).rfind(|fault| parting.is_none_or(|time| fault.at <= time));
        let fault = before_parting.or(self.of_kind(Kind::Fault).next())?;
        self.of_kind(Kind::Write).chain(calm.iter().flat_map(|calm| calm.of_kind(Kind::Write))).next()?;

        let mut text = format!("\n  the writes and the log of the operator around the fault at {:.3}:", fault.at);
        text += &self.around(fault.at, harm_at);
        if let Some(calm) = calm {
            text += &format!("\n  the same without faults:{}", calm.around(fault.at, None));
        }
        Some(text)
    }

    fn around(&self, fault_at: f64, harm_at: Option<f64>) -> String {
        let mut text = String::new();
        let mut printed = BTreeSet::new();
        let mut has_gap = false;

        let is_shown = self.shown_lines(fault_at, harm_at);
        let mut start = 0;
        for end in (0..self.0.len()).filter(|place| self.0[*place].kind != Kind::Log).chain([self.0.len()]) {
            let logs = &self.0[start..end];
            let follows_shown = start > 0 && is_shown.contains(&(start - 1));
            start = end + 1;

            // The log lines after the last write have no line of their own to go with.
            let is_wanted = is_shown.contains(&end) || end == self.0.len() && follows_shown;
            if !is_wanted {
                has_gap |= follows_shown;
                continue;
            }
            if std::mem::take(&mut has_gap) {
                text += "\n    ...";
            }

            // The last new lines before a write tell its reason.
            let mut new =
                Vec::from_iter(logs.iter().filter(|line| printed.insert(line.text.replace(char::is_numeric, ""))));
            new.drain(..new.len().saturating_sub(LOG_LINES));
            for line in new.into_iter().chain(self.0.get(end)) {
                let label = match line.kind {
                    Kind::Write => "",
                    Kind::Change => "change: ",
                    Kind::Fault => "fault: ",
                    Kind::Log => "log: ",
                };
                text += &format!("\n    {:8.3} {label}{}", line.at, line.text);
            }
        }
        if text.is_empty() { " no write".into() } else { text }
    }

    /// The places of the writes, changes and faults near these two times.
    fn shown_lines(&self, fault_at: f64, harm_at: Option<f64>) -> BTreeSet<usize> {
        let places = Vec::from_iter((0..self.0.len()).filter(|place| self.0[*place].kind != Kind::Log));

        let near = |time: f64, before: usize, after: usize| {
            let middle = places.partition_point(|place| self.0[*place].at < time);
            &places[middle.saturating_sub(before)..places.len().min(middle + after + 1)]
        };

        let mut shown = BTreeSet::from_iter(near(fault_at, WRITES_BEFORE, WRITES_AFTER).iter().copied());
        shown.extend(harm_at.iter().flat_map(|time| near(*time, 1, 1)));
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operator_log(lines: &str) -> OperatorLog {
        let mut operator_log = OperatorLog::default();
        for line in lines.lines() {
            operator_log.add(line);
        }
        operator_log.of_hosts(&BTreeSet::from(["op".into()]))
    }

    const BEGINNING: &str = "\
        1.0 apiserver api change PATCH stores a
        1.1 op INFO stdout: {\"level\": \"info\", \"msg\": \"making both halves\"}
        1.1 db-0 INFO stdout: ready
        1.2 apiserver api write op PUT configmaps lock (lock)
        1.2 apiserver api event op stores
        1.3 apiserver api write op POST services first
";

    #[test]
    fn a_report_has_the_write_before_the_fault_and_the_write_that_never_came() {
        let calm = operator_log(&format!("{BEGINNING}1.4 apiserver api write op POST configmaps second"));
        let run = operator_log(&format!(
            "{BEGINNING}1.35   fault kill op\n3.0 op INFO stdout: pass 1\n4.0 op INFO stdout: pass 2\n9.0   fault freeze db-0"
        ));

        let expected = "
  the writes and the log of the operator around the fault at 1.350:
       1.000 change: PATCH stores a
       1.100 log: making both halves
       1.300 POST services first
       1.350 fault: kill op
       3.000 log: pass 1
       9.000 fault: freeze db-0
  the same without faults:
       1.000 change: PATCH stores a
       1.100 log: making both halves
       1.300 POST services first
       1.400 POST configmaps second";
        assert_eq!(run.beside(Some(&calm), None).unwrap(), expected);
    }

    #[test]
    fn a_late_deletion_is_shown_after_a_gap() {
        let writes: String =
            (10..40).map(|time| format!("{time} apiserver api write op POST pods p{time}\n")).collect();
        let run = operator_log(&format!("5   fault api_lags op\n{writes}50 apiserver api write op DELETE secrets a"));

        let report = run.beside(None, Some(50.0)).unwrap();
        assert!(
            report.ends_with("POST pods p16\n    ...\n      39.000 POST pods p39\n      50.000 DELETE secrets a"),
            "{report}"
        );
    }
}
