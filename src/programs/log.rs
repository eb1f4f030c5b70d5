//! The lines of a run that its failure is shown with.

use std::collections::VecDeque;

use crate::operator_log::OperatorLog;

/// Lines of output that a failure is shown with.
const LINES: usize = 20;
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

        if self.others.len() == LINES {
            self.others.pop_front();
        }
        self.others.push_back((self.count, line));
    }

    pub fn lines(&self) -> Vec<String> {
        let latest_faults = self.faults.iter().rev().take(2 * LINES);

        let mut all: Vec<_> = latest_faults.chain(&self.others).collect();
        all.sort();
        all.into_iter().map(|(_, line)| line.clone()).collect()
    }
}
