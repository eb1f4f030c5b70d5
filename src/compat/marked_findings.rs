//! How the findings that came after [`Violation`] was released travel in its nearest variant, and so in JSON.

use std::time::Duration;

use super::violation::Violation;
use crate::base::SimTime;
use crate::cache::oracle::Violation as Own;

/// Makes a finding from what was seen.
type Make = fn(String) -> Own;

/// The findings that are a `ProgramBroken`, each with what stands in place of its workload.
const PROGRAMS: [(&str, Make); 12] = [
    ("durability", |seen| Own::NotDurable { seen }),
    ("clients", |seen| Own::UnexplainedClientError { seen }),
    ("operator", |seen| Own::SuccessWithoutEffect { seen }),
    ("revalidation", |seen| Own::InodeChanged { seen }),
    ("under-store dropped", |seen| Own::ObjectDropped { seen }),
    ("under-store destroyed", |seen| Own::ForeignObjectDestroyed { seen }),
    ("under-store overwritten", |seen| Own::NewerObjectOverwritten { seen }),
    ("under-store conflict", |seen| Own::NeedlessConflict { seen }),
    ("under-store surplus", |seen| Own::ObjectLeftBehind { seen }),
    ("under-store temporary", |seen| Own::TemporaryObjectLeft { seen }),
    ("under-store late", |seen| Own::UploadLate { seen }),
    ("under-store unmounted", |seen| Own::UnmountDroppedFile { seen }),
];

/// Around the script's name in what a `NotRecovered` wanted.
const BEFORE_SCRIPT: &str = "the final check ";
const AFTER_SCRIPT: &str = " passes";

/// Around the time in the message of a `Crashed`.
const BEFORE_TIME: &str = " without a cause at ";
const AFTER_TIME: &str = " s: no fault or command explains it";

/// A finding without a released variant of its own name.
pub(super) fn mark(found: Own) -> Violation {
    let name = found.name();

    match found {
        Own::InvalidApiObject { object, field, shown, why, at } => {
            Violation::RowImpossible { object, column: field, shown, why, at }
        }
        Own::FinalCheckFailed { script, seen, since, at } => {
            Violation::NotRecovered { wanted: format!("{BEFORE_SCRIPT}{script}{AFTER_SCRIPT}"), seen, since, at }
        }
        Own::UnexplainedExit { event, at }
        | Own::UnexplainedPodRemoval { event, at }
        | Own::UnexplainedVoterRemoval { event, at } => {
            Violation::Crashed { message: format!("{event}{BEFORE_TIME}{at:.3}{AFTER_TIME}") }
        }
        Own::UnexplainedClientError { seen }
        | Own::SuccessWithoutEffect { seen }
        | Own::InodeChanged { seen }
        | Own::NotDurable { seen }
        | Own::ObjectDropped { seen }
        | Own::ForeignObjectDestroyed { seen }
        | Own::NewerObjectOverwritten { seen }
        | Own::NeedlessConflict { seen }
        | Own::ObjectLeftBehind { seen }
        | Own::TemporaryObjectLeft { seen }
        | Own::UploadLate { seen }
        | Own::UnmountDroppedFile { seen } => {
            let row = PROGRAMS.iter().find(|(_, make)| make(String::new()).name() == name);
            Violation::ProgramBroken { program: row.map_or(name, |(program, _)| program).into(), seen }
        }
        _ => unreachable!("`{name}` needs a mark in this file"),
    }
}

/// The finding that a violation is marked as, if any.
pub(super) fn read(found: &Violation) -> Option<Own> {
    match found {
        Violation::ProgramBroken { program, seen } => {
            let (_, make) = PROGRAMS.iter().find(|(name, _)| name == program)?;
            Some(make(seen.clone()))
        }
        // No column of a table has a dot.
        Violation::RowImpossible { object, column, shown, why, at } if column.contains('.') => {
            Some(Own::InvalidApiObject {
                object: object.clone(),
                field: column.clone(),
                shown: shown.clone(),
                why: why.clone(),
                at: *at,
            })
        }
        Violation::NotRecovered { wanted, seen, since, at } => {
            let script = wanted.strip_prefix(BEFORE_SCRIPT)?.strip_suffix(AFTER_SCRIPT)?;
            Some(Own::FinalCheckFailed { script: script.into(), seen: seen.clone(), since: *since, at: *at })
        }
        Violation::Crashed { message } => read_exit(message),
        _ => None,
    }
}

fn read_exit(message: &str) -> Option<Own> {
    let (event, seconds) = message.strip_suffix(AFTER_TIME)?.split_once(BEFORE_TIME)?;
    let millis = seconds.replace('.', "").parse().ok()?;

    let at = SimTime::ZERO + Duration::from_millis(millis);
    let event = event.to_owned();

    if event.ends_with(" was removed from the quorum") {
        Some(Own::UnexplainedVoterRemoval { event, at })
    } else if event.ends_with(" was removed") {
        Some(Own::UnexplainedPodRemoval { event, at })
    } else {
        Some(Own::UnexplainedExit { event, at })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_later_finding_keeps_its_name_through_json() {
        let at = SimTime::ZERO + Duration::from_millis(1_250);
        let text = || "x".to_owned();

        let mut findings = vec![
            Own::InvalidApiObject { object: text(), field: "spec.nodeName".into(), shown: text(), why: text(), at },
            Own::FinalCheckFailed { script: "take-down".into(), seen: text(), since: at, at },
            Own::UnexplainedExit { event: "m-0 exited".into(), at },
            Own::UnexplainedPodRemoval { event: "kubectl: pod a was removed".into(), at },
            Own::UnexplainedVoterRemoval { event: "m-0 was removed from the quorum".into(), at },
        ];
        findings.extend(PROGRAMS.iter().map(|(_, make)| make(text())));

        let later: BTreeSet<&str> = Own::NAMES.into_iter().filter(|name| !Violation::NAMES.contains(name)).collect();
        assert_eq!(findings.iter().map(Own::name).collect::<BTreeSet<_>>(), later);

        for found in findings {
            let json = serde_json::json!(found);
            let released: Violation = serde_json::from_value(json.clone()).unwrap();

            assert_eq!(json["violation"], released.name());
            assert!(released.to_string().starts_with(&format!("{}: ", found.name())), "{released}");
            assert!(found.is_called(found.name()) && found.is_called(released.name()), "{found}");
            assert_eq!(serde_json::from_value::<Own>(json).unwrap(), found);
        }
    }

    #[test]
    fn a_violation_without_a_mark_stays_what_it_is() {
        let at = SimTime::ZERO;
        let text = || "x".to_owned();

        for found in [
            Violation::ProgramBroken { program: "ring".into(), seen: text() },
            Violation::Crashed { message: "a task exited, panicked at a.rs:1".into() },
            Violation::NotRecovered { wanted: "/f can be read".into(), seen: text(), since: at, at },
            Violation::RowImpossible { object: text(), column: "ufsTotal".into(), shown: text(), why: text(), at },
        ] {
            assert_eq!(read(&found), None);
        }
    }
}
