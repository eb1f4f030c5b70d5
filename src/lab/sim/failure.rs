//! A failure as data. Its message and its signatures are derived from it, and nothing reads them back.

use std::sync::Mutex;

use serde::{Deserialize, Serialize};
use stormglass_rt::__private::masked;

use super::Sim;
use super::process_end::ProcessEnd;
use super::tell::{MISTAKE, fail};
use crate::base::{SimTime, lock};
use crate::markers::LostWrite;

/// Why a test has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureKind {
    /// A check or an assertion has failed.
    Violation,
    /// A program has panicked, or has ended with an error.
    Crash,
    /// A program does not end.
    Stuck,
    /// The simulation has reached one of its limits.
    Stopped,
    /// The test cannot be carried out as it is written.
    Mistake,
    /// The history has nothing to check.
    Unchecked,
    /// The history is too hard to check.
    Undecided,
}

impl FailureKind {
    /// Whether the run shows nothing about the system under test.
    pub const fn is_void(self) -> bool {
        matches!(self, Self::Mistake | Self::Unchecked | Self::Undecided)
    }
}

/// What has gone wrong.
#[derive(Debug, Clone)]
pub struct Failure {
    /// It decides the verdict.
    pub kind: FailureKind,
    /// Where it happened, if that is one host.
    pub host: Option<String>,
    /// When it happened, if that was before it was noticed.
    pub at: Option<SimTime>,
    /// What was seen.
    pub evidence: Evidence,
}

/// What was seen of a failure.
#[derive(Debug, Clone)]
pub enum Evidence {
    /// The test's own words, as of an assertion.
    Said(String),
    /// What one of the harness's checks has found.
    Finding(Finding),
    /// A Rust program has panicked with this message.
    Panic(String),
    /// A program has returned this error.
    Error(String),
    /// A call on a guest has not returned, since its process ended so.
    Unreturned(String),
    /// A process of an executable has ended.
    End(Box<ProcessEnd>),
    /// A client never ends.
    NoEnd {
        /// Whether no event is scheduled any more.
        is_deadlock: bool,
        /// What the tasks wait for, as indented lines.
        waits: String,
    },
}

/// What one of the harness's checks has found.
#[derive(Debug, Clone)]
pub struct Finding {
    /// The words of its signature. Lists of known bugs have them, so they never change.
    pub name: String,
    /// What it is about, such as a program or a port. Its signature begins with that, digits and all.
    pub subject: String,
    /// The name that it shared with other findings in earlier releases.
    pub wider_name: Option<String>,
    /// For its reader.
    pub text: String,
    /// The servers that it is about, if it is no failure of one host.
    pub services: Vec<String>,
    /// The write whose path its report shows.
    pub lost_write: Option<Box<LostWrite>>,
}

impl Finding {
    /// A finding that has always had this name.
    pub fn new(name: impl Into<String>, text: String) -> Self {
        Self {
            name: name.into(),
            subject: String::new(),
            wider_name: None,
            text,
            services: Vec::new(),
            lost_write: None,
        }
    }

    /// The same finding, with this subject.
    #[must_use]
    pub fn about(self, subject: &str) -> Self {
        Self { subject: subject.into(), ..self }
    }
}

impl Failure {
    /// A failure of no single host.
    pub const fn new(kind: FailureKind, evidence: Evidence) -> Self {
        Self { kind, host: None, at: None, evidence }
    }

    /// A failure on this host.
    pub fn on(host: &str, kind: FailureKind, evidence: Evidence) -> Self {
        Self { host: Some(host.into()), ..Self::new(kind, evidence) }
    }

    /// The same failure, at this time.
    #[must_use]
    pub fn at(self, time: SimTime) -> Self {
        Self { at: Some(time), ..self }
    }

    /// The hosts or services that have failed, as far as they are known.
    pub fn services(&self) -> Vec<String> {
        match &self.evidence {
            Evidence::Finding(finding) if !finding.services.is_empty() => finding.services.clone(),
            _ => self.host.iter().filter(|host| *host != super::TEST).cloned().collect(),
        }
    }

    /// For its reader, without secrets.
    pub fn message(&self) -> String {
        let host = self.host.as_ref().map(|host| format!("`{host}` ")).unwrap_or_default();
        let at = self.at.unwrap_or_default();

        let what = match &self.evidence {
            Evidence::Said(text) | Evidence::Finding(Finding { text, .. }) => text.clone(),
            Evidence::Panic(message) => format!("panicked at {at:.6}: {message}"),
            Evidence::Error(error) => format!("ended at {at:.6} with an error: {error}"),
            Evidence::Unreturned(exit) => format!("ended before it returned: {exit}"),
            Evidence::End(end) => match &end.child_program {
                Some(program) if end.is_thread => format!("has a thread of `{program}` that crashed at {at:.6}: {end}"),
                Some(program) => format!("has a child process `{program}` that crashed at {at:.6}: {end}"),
                None => format!("ended at {at:.6} with an error: {end}"),
            },
            Evidence::NoEnd { is_deadlock: true, waits } => {
                format!("does not end: deadlock, no event is scheduled{waits}")
            }
            Evidence::NoEnd { waits, .. } => format!("does not end: timed out after one simulated hour{waits}"),
        };
        masked(&(host + &what)).into_owned()
    }
}

/// Why this process's run shows nothing. It is a static, since code without a `Sim` finds mistakes too.
static VOID: Mutex<Option<FailureKind>> = Mutex::new(None);

/// Ends a test that shows nothing about the system under test.
pub(crate) fn end_as_void(kind: FailureKind, what: &str) -> ! {
    note_void(kind);
    fail(&format!("{MISTAKE}{}", masked(what)))
}

/// Notes that the run shows nothing. That stays, even if a task or the test catches the panic that follows.
/// A guest has statics of its own, so it calls this outside of its process.
pub fn note_void(kind: FailureKind) {
    lock(&VOID).get_or_insert(kind);
}

pub(crate) fn take_void() -> Option<FailureKind> {
    lock(&VOID).take()
}

impl Sim {
    /// Ends the test. The payload of the panic is the message alone, since tests may catch it.
    #[doc(hidden)]
    pub fn end_with(&self, failure: Failure) -> ! {
        let message = failure.message();
        self.failure.replace(Some(failure));
        fail(&message)
    }

    /// Ends the test, unless the failure is a known bug.
    #[doc(hidden)]
    pub fn report(&self, failure: Failure) {
        let is_diagnosing = self.known.borrow().is_diagnosing;
        if !is_diagnosing && let Some(failure) = self.unless_known(failure) {
            self.end_with(failure);
        }
    }

    /// The failure of a test that has panicked with this message. The test may have caught the simulation's own.
    pub(crate) fn take_failure(&self, message: &str) -> Failure {
        let own = self.failure.take().filter(|failure| failure.message() == message);
        own.unwrap_or_else(|| Failure::new(FailureKind::Violation, Evidence::Said(message.into())))
    }
}
