//! The names of findings that came after [`Violation`] was released.
//!
//! That enum cannot grow, so the nearest variant carries such a finding, and JSON keeps the variant's name. Reports and signatures use the
//! name from this table, and a scenario may declare either.

use super::Violation;

/// The start of the program of a `ProgramBroken` that S17 reports.
pub(crate) const STORE: &str = "under-store ";
/// The start of what a `NotRecovered` wanted, if a transcript failed.
pub(crate) const FINAL_CHECK: &str = "the final check ";
/// What follows the event in the message of a `Crashed` that L4 reports.
pub(crate) const WITHOUT_A_CAUSE: &str = " without a cause at ";

/// How a variant is marked as one of these findings.
enum Mark {
    /// `ProgramBroken`, with this in place of a workload.
    Program(&'static str),
    /// The same, after [`STORE`].
    Store(&'static str),
    /// `Crashed`, for an event that ends with this.
    Event(&'static str),
    /// `RowImpossible`, for the path of a field instead of a column.
    FieldPath,
    /// `NotRecovered`, with [`FINAL_CHECK`].
    FinalCheck,
}

const FINDINGS: &[(&str, Mark)] = &[
    ("UnexplainedClientError", Mark::Program("clients")),
    ("SuccessWithoutEffect", Mark::Program("operator")),
    ("InodeChanged", Mark::Program("revalidation")),
    ("InvalidApiObject", Mark::FieldPath),
    ("ObjectDropped", Mark::Store("dropped")),
    ("ForeignObjectDestroyed", Mark::Store("destroyed")),
    ("NewerObjectOverwritten", Mark::Store("overwritten")),
    ("NeedlessConflict", Mark::Store("conflict")),
    ("ObjectLeftBehind", Mark::Store("surplus")),
    ("TemporaryObjectLeft", Mark::Store("temporary")),
    ("UploadLate", Mark::Store("late")),
    ("UnmountDroppedFile", Mark::Store("unmounted")),
    ("FinalCheckFailed", Mark::FinalCheck),
    ("UnexplainedExit", Mark::Event(" exited")),
    ("UnexplainedPodRemoval", Mark::Event(" was removed")),
    ("UnexplainedVoterRemoval", Mark::Event(" was removed from the quorum")),
];

impl Mark {
    fn is_on(&self, violation: &Violation) -> bool {
        match (self, violation) {
            (Self::Program(name), Violation::ProgramBroken { program, .. }) => program == name,
            (Self::Store(name), Violation::ProgramBroken { program, .. }) => program.strip_prefix(STORE) == Some(name),
            (Self::Event(end), Violation::Crashed { message }) => {
                message.split_once(WITHOUT_A_CAUSE).is_some_and(|(event, _)| event.ends_with(end))
            }
            (Self::FieldPath, Violation::RowImpossible { column, .. }) => column.contains('.'),
            (Self::FinalCheck, Violation::NotRecovered { wanted, .. }) => wanted.starts_with(FINAL_CHECK),
            _ => false,
        }
    }
}

impl Violation {
    /// The name that reports give it. It differs from [`Self::name`] for a finding that has no variant of its own.
    pub(crate) fn finding(&self) -> &'static str {
        FINDINGS.iter().find(|(_, mark)| mark.is_on(self)).map_or_else(|| self.name(), |(name, _)| name)
    }

    /// Every name that a scenario can declare.
    pub(crate) fn declarable() -> impl Iterator<Item = &'static str> + Clone {
        Self::NAMES.into_iter().chain(FINDINGS.iter().map(|(name, _)| *name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::SimTime;

    #[test]
    fn a_finding_is_reported_by_its_own_name_and_declared_by_either() {
        let program = |program: &str| Violation::ProgramBroken { program: program.into(), seen: "x".into() };
        let crashed = |message: &str| Violation::Crashed { message: message.into() };
        let (seen, at) = (String::new(), SimTime::ZERO);
        let due = |wanted: &str| Violation::NotRecovered { wanted: wanted.into(), seen: seen.clone(), since: at, at };
        let impossible = |column: &str| Violation::RowImpossible {
            object: "pod a".into(),
            column: column.into(),
            shown: seen.clone(),
            why: seen.clone(),
            at,
        };
        for (violation, name) in [
            (impossible("spec.nodeName"), "InvalidApiObject"),
            (impossible("ufsTotal"), "RowImpossible"),
            (program("operator"), "SuccessWithoutEffect"),
            (program("revalidation"), "InodeChanged"),
            (program("ring"), "ProgramBroken"),
            (program("clients"), "UnexplainedClientError"),
            (program("under-store late"), "UploadLate"),
            (crashed("a task exited, panicked at a.rs:1"), "Crashed"),
            (crashed("m-0 exited without a cause at 1 s"), "UnexplainedExit"),
            (crashed("kubectl: pod a was removed without a cause at 1 s"), "UnexplainedPodRemoval"),
            (crashed("m-0 was removed from the quorum without a cause at 1 s"), "UnexplainedVoterRemoval"),
            (due("the final check take-down passes"), "FinalCheckFailed"),
            (due("/f can be read"), "NotRecovered"),
        ] {
            assert!(violation.to_string().starts_with(&format!("{name}: ")), "{violation}");
            assert!(violation.is_called(name) && violation.is_called(violation.name()), "{name}");
            assert!(Violation::declarable().any(|known| known == name), "{name}");
            assert_eq!(serde_json::json!(violation)["violation"], violation.name());
        }
    }
}
