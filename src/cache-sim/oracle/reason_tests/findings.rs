//! The findings that come from the harness's evidence and not from the history.

use super::*;
use crate::oracle::client_errors::ClientErrors;
use crate::oracle::evidence::{CheckedScript, Import, ImportKind};

#[test]
fn an_exit_without_a_cause_is_named_after_what_has_gone() {
    for (kind, name) in [
        (ExitKind::Process, "UnexplainedExit"),
        (ExitKind::Pod, "UnexplainedPodRemoval"),
        (ExitKind::Voter, "UnexplainedVoterRemoval"),
    ] {
        let exit = Exit { kind, what: "m went".into(), at: at(5_000), explained: false };
        healthy().with(|case| case.evidence.exits.push(exit)).caught(name);
    }
}

#[test]
fn a_command_without_its_effect_is_caught() {
    let claims = vec![None, Some("`mount` succeeded without its effect".into())];

    healthy().with(|case| case.evidence.claims = claims).caught("SuccessWithoutEffect");
}

#[test]
fn a_final_check_that_does_not_match_is_caught() {
    let failure = Some("a pod is left".into());
    let check = CheckedScript { script: "take-down".into(), failure, since: at(20_000), until: at(21_000) };

    healthy().with(|case| case.evidence.final_checks.push(check)).caught("FinalCheckFailed");
}

#[test]
fn a_listing_brings_back_a_removed_file_only_after_a_fault() {
    let violations = |case: Case, path: &str| {
        let file =
            crate::oracle::evidence::Imported { path: path.into(), dir: false, length: 1, completed: true, id: None };
        let import =
            Import { at: at(9_000), index: 9, path: path.into(), kind: ImportKind::Discover { entries: vec![file] } };
        let case = case.with(|case| case.evidence.imports = Some(vec![import])).asked(|history| {
            history.create("/g").span(5_000, 5_001).acked(3);
            history.delete("/g").span(6_000, 6_001).acked(4);
        });

        crate::oracle::stored::tally(Run::new(&case.record, &case.evidence)).violations.len()
    };

    assert_eq!(violations(healthy(), "/g"), 1);
    assert_eq!(violations(healthy(), "/theirs"), 0);
    assert_eq!(violations(healthy().fault(5_500, cut()), "/g"), 0);
    assert_eq!(violations(healthy().fault(8_000, cut()), "/g"), 1);

    // The store is on host 1. A fault of another service, or of a worker's host, delays no request to it.
    for (layer, host, expected) in [(Layer::Service, 1, 0), (Layer::Service, 2, 1), (Layer::Network, 2, 1)] {
        let errors = ClientErrors { stores: vec![(HostId(1), "/".into())], ..ClientErrors::default() };
        let storm = healthy().with(|case| case.evidence.client_errors = Some(errors));
        let fault = Effect::Blocked { layer, member: "other".into(), host: HostId(host) };

        assert_eq!(violations(storm.fault(5_500, fault), "/g"), expected, "{layer:?} on host {host}");
    }
}

#[test]
fn a_new_inode_needs_a_replaced_object() {
    let violations = |case: Case| {
        let kind = ImportKind::Revalidate { url: "s3://b/g".into(), length: Some(1), directory: Vec::new() };
        let import = Import { at: at(6_000), index: 3, path: "/g".into(), kind };
        let case = case.with(|case| case.evidence.imports = Some(vec![import]));

        let tally = crate::oracle::stored::tally(Run::new(&case.record, &case.evidence));
        tally.violations.iter().map(|found| found.name()).collect::<Vec<_>>()
    };

    assert_eq!(violations(healthy()), ["InodeChanged"]);
    assert_eq!(violations(healthy().fault(5_000, Effect::ObjectReplaced("s3://b/g".into()))), [""; 0]);
}

#[test]
fn a_broken_promise_fails_the_run() {
    let promises = vec![None, Some("a vote: it is not on the disk".to_owned())];

    healthy().with(|case| case.evidence.promises = promises).caught("NotDurable");
}
