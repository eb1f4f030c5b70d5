//! The containers that have exited with an error, each with the last line of its log.
//!
//! A container that was killed is not among them. The record outlives the container and its pod.

use super::{Container, Machine};
use crate::base::{SimTime, lock};
use crate::oracle::Violation;
use crate::outcome::Outcome;

/// Every note about such an exit has these words.
pub(crate) const EXITED_WITH_CODE: &str = " exited with code ";

/// The end of a process that has returned an error.
#[derive(Clone)]
pub(crate) struct ErrorExit {
    /// Such as `container app of pod web-0`, or the name of a host.
    pub who: String,
    /// The container's ID, on Kubernetes.
    pub container: Option<String>,
    pub at: SimTime,
    pub code: i32,
    /// The last line that it wrote, not yet masked. It is empty if the process wrote nothing.
    pub error: String,
    /// The values that it got from Secrets as variables.
    pub secrets: Vec<String>,
}

impl ErrorExit {
    /// None unless the container has ended by itself, with a code other than 0.
    pub(super) fn of(container: &Container) -> Option<Self> {
        let code = (*lock(&container.code)).filter(|code| *code != 0)?;
        let spec = &container.spec;

        let log = container.log.read(None);
        let error = log.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default();
        let secrets = spec.env.iter().filter(|variable| variable.secret).map(|variable| variable.value.clone());

        Some(Self {
            who: format!("container {} of pod {}", spec.name, spec.pod.name),
            container: Some(container.record.id.0.clone()),
            at: container.until?,
            code,
            error: error.trim().into(),
            secrets: secrets.collect(),
        })
    }
}

impl Machine {
    /// The containers that have exited with an error here, oldest first.
    pub(crate) fn error_exits(&self) -> Vec<ErrorExit> {
        self.base.state().own.error_exits.clone()
    }
}

/// The sentence of a failed run that quotes a process's error: that of an unexplained exit, or else the latest note.
pub fn quoted_error(outcome: &Outcome) -> Option<String> {
    let mut violations = outcome.violations.iter();
    let exit = violations.find(
        |found| matches!(found, Violation::UnexplainedExit { event, .. } if event.contains(Violation::WITH_ERROR)),
    );

    match exit {
        Some(exit) => Some(exit.to_string()),
        None => outcome.notes.iter().find(|note| note.contains(EXITED_WITH_CODE)).cloned(),
    }
}
