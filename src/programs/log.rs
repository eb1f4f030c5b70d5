//! The lines of a run that its failure is shown with.

use std::collections::{BTreeSet, VecDeque};

use stormglass_lab::base::SimTime;

use crate::operator_log::OperatorLog;

/// Lines of output that a failure is shown with.
const LINES: usize = 20;
/// A failure that shows late also gets so many lines before its own time, and after the next fault.
const LINES_BEFORE: usize = 4;
const LINES_AFTER_FAULT: usize = 10;
/// The lines that are kept for that.
const KEPT: usize = 5000;
/// Bytes of such a line.
pub const WIDTH: usize = 200;

/// The faults and the latest other lines, each with its number.
#[derive(Default)]
pub struct Log {
    faults: Vec<(u64, String)>,
    others: VecDeque<(u64, String)>,
    count: u64,
    /// What happens after the verdict would hide the lines that lead to it.
    pub is_paused: bool,
    /// It is kept only on a real control plane, from the start of the load.
    pub operator_log: Option<OperatorLog>,
}

impl Log {
    pub fn add(&mut self, mut line: String) {
        if self.is_paused {
            return;
        }

        if let Some(operator_log) = &mut self.operator_log {
            operator_log.add(&line);
        }
        if OperatorLog::is_routine(&line) {
            return;
        }

        self.count += 1;
        line.truncate(line.floor_char_boundary(WIDTH));

        if matches!(line.split_whitespace().nth(1), Some("fault" | "ends")) || line.contains(" WARN damage: ") {
            self.faults.push((self.count, line));
            return;
        }

        if self.others.len() == KEPT {
            self.others.pop_front();
        }
        self.others.push_back((self.count, line));
    }

    /// `failed_at` may be long before the end, as for a write that a later fault has lost.
    pub fn lines(&self, failed_at: Option<SimTime>) -> Vec<String> {
        let latest_faults = self.faults.iter().rev().take(2 * LINES);
        let latest_lines = self.others.iter().rev().take(LINES);

        let mut all: BTreeSet<_> = latest_faults.chain(latest_lines).collect();
        all.extend(failed_at.map(|at| self.around(at.elapsed().as_secs_f64())).unwrap_or_default());
        all.into_iter().map(|(_, line)| line.clone()).collect()
    }

    fn around(&self, seconds: f64) -> Vec<&(u64, String)> {
        let is_later = |(_, line): &&(u64, String)| {
            line.split_whitespace().next().and_then(|time| time.parse().ok()).is_some_and(|time: f64| time > seconds)
        };
        let mut lines = Vec::from_iter(self.others.iter().rev().skip_while(is_later).take(LINES_BEFORE));

        // The lines of the recovery say what a server has made of the fault.
        if let Some((fault, _)) = self.faults.iter().find(is_later) {
            let has_gap = self.others.len() == KEPT && self.others.front().is_some_and(|(first, _)| first > fault);
            lines.extend(self.others.iter().filter(|(number, _)| number > fault && !has_gap).take(LINES_AFTER_FAULT));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_that_shows_late_has_the_lines_of_its_time_and_of_the_next_fault() {
        let mut log = Log::default();
        for second in 0..200 {
            let text = if second == 100 { "fault kill db" } else { "db INFO stdout: line" };
            log.add(format!("{second} {text}"));
        }

        let lines = log.lines(Some(SimTime::from_secs(50)));
        let seconds = lines.iter().map(|line| line.split(' ').next().unwrap().parse::<u32>().unwrap());
        assert_eq!(Vec::from_iter(seconds), Vec::from_iter((47..=50).chain(100..=110).chain(180..200)));
    }
}
