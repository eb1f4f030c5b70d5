//! What a program in any language tells the harness: JSON lines, written to files that the kernel provides.

mod assertions;
mod calls;
mod dependencies;
mod evidence;
mod history;
mod logs;
mod long_numbers;
mod record;
mod registers;
mod restores;
mod sdk;
mod sets;
mod stalls;
mod transactions;

use std::cell::RefCell;

use serde_json::Value;
use stormglass_lab::__private::Finding;
use stormglass_lab::base::SimTime;
use stormglass_lab::sim::Reporter;

pub use self::evidence::OLD_REGISTERS;
pub use self::history::Begun;
use self::history::Operations;
pub use self::restores::Loss;
pub use self::sdk::Sdk;
pub use self::stalls::{Stall, Traffic};
pub use self::transactions::Isolation;

/// The variables that name those files.
pub(crate) const VARIABLES: [(&str, &str); 3] = [
    ("STORMGLASS_HISTORY", "/dev/stormglass/history"),
    ("ANTITHESIS_SDK_LOCAL_OUTPUT", "/dev/stormglass/sdk.jsonl"),
    ("ANTITHESIS_OUTPUT_DIR", "/dev/stormglass"),
];

/// Bytes of one line.
const LONGEST: usize = 16 << 20;

/// How the marker of an `always` begins, which some run must reach.
pub const ALWAYS: &str = "always: ";

/// Which file a line was written to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Topic {
    History,
    Assertions,
}

/// Whether a line can be judged now. The last one may lack its newline.
pub(crate) fn is_complete(line: &[u8]) -> bool {
    let whole = || serde_json::from_slice::<serde::de::IgnoredAny>(line).is_ok();
    line.ends_with(b"\n") || line.len() > LONGEST || line.trim_ascii_end().ends_with(b"}") && whole()
}

#[derive(Default)]
pub struct Reports {
    operations: RefCell<Operations>,
    pub sdk: Sdk,
}

impl Reports {
    /// Sets what the transactions are checked against.
    pub fn declare(&self, isolation: Isolation) {
        self.operations.borrow_mut().transactions.isolation = isolation;
    }

    /// From now on, a restore of volumes excuses what it may have undone. Such a loss fails nothing, so ask for [`Self::losses`].
    pub fn excuse_restores(&self) {
        self.operations.borrow_mut().excuses_restores = true;
    }

    /// What restores and settings have taken, once the history has been checked.
    pub fn losses(&self) -> Vec<Loss> {
        self.operations.borrow().losses.borrow().clone()
    }

    /// The stalls of the clients, which have all ended by `end_of_load`.
    pub fn stalls(&self, end_of_load: SimTime) -> Vec<Stall> {
        self.operations.borrow().attempts(end_of_load).stalls()
    }

    /// What the clients have seen of their reads, and of their writes.
    pub fn traffic(&self, end_of_load: SimTime) -> [Traffic; 2] {
        let attempts = self.operations.borrow().attempts(end_of_load);
        [false, true].map(|changes_data| attempts.traffic(changes_data))
    }

    /// Notes that a built-in workload begins an operation on `key`.
    pub fn begin_operation(&self, host: &str, name: &'static str, key: &str, changes_data: bool) -> Begun {
        self.operations.borrow_mut().begin_built_in(host, name, key, changes_data)
    }

    /// Nobody knows the outcome of an operation that has not succeeded.
    pub fn end_operation(&self, begun: Begun, has_succeeded: bool) {
        self.operations.borrow_mut().end_built_in(begun, has_succeeded);
    }

    /// Takes a line of the history from a built-in workload on `host`, as a program would write it.
    pub fn add_line(&self, host: &str, mut line: Value) {
        line["process"] = host.into();
        let taken = self.operations.borrow_mut().add((host, 0), line);
        assert!(taken.is_ok(), "a built-in workload has written a wrong line: {taken:?}");
    }

    /// Takes a violation from a built-in workload, with the numbers of the operations that show it.
    pub fn add_violation(&self, finding: Finding, evidence: Vec<usize>) {
        self.operations.borrow_mut().findings.push((finding, evidence));
    }

    /// Takes a loss from a built-in workload, which a restore or a setting explains. `evidence` is as for a violation.
    pub fn add_loss(&self, loss: Loss, evidence: &[usize]) {
        self.operations.borrow().add_loss(loss, evidence);
    }

    /// The setup has ended: from now on, the operations are those of the clients.
    pub fn begin_load(&self) {
        self.operations.borrow_mut().begin_load();
    }

    /// The checks have ended, so later lines are no part of the history.
    pub fn close_history(&self) {
        self.operations.borrow_mut().is_closed = true;
    }

    /// Whether the history has an operation of this host.
    pub fn has_history_of(&self, host: &str) -> bool {
        self.operations.borrow().has_client_on(host)
    }

    /// Whether any program has opened the history.
    pub fn has_history(&self) -> bool {
        self.operations.borrow().expected
    }

    /// The faults and the clients have ended: from now on, a read must have every append that is acknowledged now.
    pub fn begin_final_reads(&self) {
        self.operations.borrow_mut().begin_final_reads();
    }

    /// Gives the report the operations, if the run has ended before their check.
    pub fn show_unchecked(&self) {
        self.operations.borrow().show_unchecked();
    }

    pub(crate) fn note_open(&self, topic: Topic) {
        self.operations.borrow_mut().expected |= topic == Topic::History;
    }

    /// Takes a line of a program on `host`. `program` is the same for all its processes. Returns the event that the line is, if any.
    pub(crate) fn add(
        &self,
        topic: Topic,
        (host, program): (&str, u32),
        line: &[u8],
        reporter: &Reporter,
    ) -> Option<String> {
        if line.len() > LONGEST {
            reporter.mistake(format!("`{host}` reported a line of more than {} MiB", LONGEST >> 20));
            return None;
        }
        if line.trim_ascii().is_empty() {
            return None;
        }
        let line = if topic == Topic::History { long_numbers::wrapped(line) } else { line.into() };
        let mut value = serde_json::from_slice::<Value>(&line);
        if value.is_err() && topic == Topic::Assertions {
            // Python writes half of a surrogate pair for a byte that is not UTF-8. The assertion still counts.
            value = serde_json::from_str(&String::from_utf8_lossy(&line).replace("\\ud", "?"));
        }

        let value = value.map_err(|error| error.to_string());
        let (taken, what) = match topic {
            Topic::History => (
                value.and_then(|value| self.operations.borrow_mut().add((host, program), value)).map(|()| None),
                "an operation",
            ),
            Topic::Assertions => (value.and_then(|value| self.sdk.add(&value)), "an assertion"),
        };
        if let Err(why) = &taken {
            let page = if topic == Topic::History { "histories" } else { "executables" };
            reporter
                .mistake(format!("`{host}` reported {what} that cannot be used: {why}; see docs/reference/{page}.md"));
        }
        taken.ok().flatten()
    }

    /// Judges the operations, once all clients have ended.
    pub(crate) fn check(&self, reporter: &Reporter) {
        self.operations.borrow().check(reporter);
    }
}
