//! The reasons that apply after a restore, each with a bug beside it that is still caught.

use super::*;
use crate::oracle::{Unreadable, copies, incarnations};

#[test]
fn a_destroyed_file_must_be_readable_only_if_it_was_whole_again_before_the_scan() {
    let whole_again_at = |millis| {
        let mut case = healthy().block_missing().fault(5_000, destroys(0));
        let files = case.evidence.audits[0].files.clone();
        case.evidence.audits.push(Audit { at: at(millis), files, ..case.evidence.audits[1].clone() });

        let unreadable = vec![Unreadable { path: "/f".into(), file: FILE, error: "EIO".into() }];
        case.record.final_tree = Some(FinalTree { at: at(20_000), entries: Vec::new(), unreadable });

        let tally = copies::tally(Run::new(&case.record, &case.evidence));
        (tally.violations.len(), tally.skipped.keys().copied().collect::<Vec<_>>())
    };

    assert_eq!(whole_again_at(30_000), (0, vec![Reason::CopiesDestroyed]));
    assert_eq!(whole_again_at(20_000), (1, vec![]));
}

#[test]
fn a_stranded_file_must_be_readable_only_if_its_object_was_found_before_the_scan() {
    let found_at = |millis, stranded_block| {
        let case = healthy().copies(|copies| copies.unattended = vec![BlockId::new(FILE, 0)]);
        let mut case = case.fault(5_000, Effect::BlocksStranded([BlockId::new(FILE, stranded_block)].into()));

        let mut later = Audit { at: at(millis), ..case.evidence.audits[1].clone() };
        later.files.get_mut(&FILE).unwrap().object = Some(true);
        case.evidence.audits.push(later);

        let unreadable = vec![Unreadable { path: "/f".into(), file: FILE, error: "EIO".into() }];
        case.record.final_tree = Some(FinalTree { at: at(20_000), entries: Vec::new(), unreadable });

        let tally = copies::tally(Run::new(&case.record, &case.evidence));
        (tally.violations.len(), tally.skipped.keys().copied().collect::<Vec<_>>())
    };

    assert_eq!(found_at(30_000, 0), (0, vec![Reason::CopiesDestroyed]));
    assert_eq!(found_at(20_000, 0), (1, vec![]));
    assert_eq!(found_at(30_000, 1), (1, vec![]));
}

#[test]
fn a_restored_intent_excuses_a_missing_object_only_if_the_rollback_undid_its_end() {
    let restored = |leaving, snapshot| {
        let case = healthy().copies(|copies| (copies.object, copies.leaving) = (Some(false), leaving));
        let case = case.asked(|history| _ = history.delete("/f").span(2_000, 2_100).acked(3));
        let case = case.fault(9_000, Effect::RolledBack(at(snapshot)));

        let tally = copies::tally(Run::new(&case.record, &case.evidence));
        (tally.violations.len(), tally.skipped.keys().copied().collect::<Vec<_>>())
    };

    assert_eq!(restored(true, 2_050), (0, vec![Reason::OlderState]));
    assert_eq!(restored(false, 2_050), (1, vec![]));
    assert_eq!(restored(true, 3_000), (1, vec![]));
    // A snapshot from before the delete has no intent of it.
    assert_eq!(restored(true, 1_500), (1, vec![]));
}

#[test]
fn an_intent_excuses_a_missing_object_only_with_its_unanswered_request() {
    let gone = |leaving| healthy().copies(|copies| (copies.object, copies.leaving) = (Some(false), leaving));
    let asked = |case: Case| {
        let outcome = Outcome::Unknown { returned: at(2_100), error: "no reply".into(), documented: true };
        let case = case.asked(|history| _ = history.delete("/f").span(2_000, 2_100).outcome(outcome));
        case.with(|case| case.evidence.audits[1].at = at(60_000))
    };
    asked(gone(true)).excused("S2", Reason::NotDue, Verdict::Pass);
    asked(gone(false)).caught("LostAckedBytes");
    gone(true).caught("LostAckedBytes");
}

#[test]
fn only_an_intent_carries_an_operation_into_a_restored_cluster() {
    let mut case = healthy().asked(|history| _ = history.delete("/f").span(2_000, 2_100).acked(3));
    case.record.lives = vec![at(5_000)];
    let id = case.record.history[2].op;
    for (resumed, carried) in [(vec![], 0), (vec![(id, at(5_000))], 1), (vec![(id, at(4_999))], 0)] {
        case.evidence.resumed = resumed;
        let (_, later) = incarnations::split(Run::new(&case.record, &case.evidence)).remove(1);
        assert_eq!(later.history.iter().map(|op| op.answer()).collect::<Vec<_>>(), vec![None; carried]);
    }
}

#[test]
fn a_rename_after_the_backup_outdates_only_the_file_that_it_takes_away() {
    // The file is written as `/f`, and renamed to `/g`. The backup has it at `path`.
    let differs = |path: &str| {
        let case = healthy().asked(|history| _ = history.rename("/f", "/g").span(2_000, 2_100).acked(3));

        copies::written_since(Run::new(&case.record, &case.evidence), &restore_of(path), path).count() > 0
    };

    assert!(differs("/f"));
    assert!(!differs("/g"));
}

#[test]
fn a_refused_rename_outdates_a_restored_file_only_if_it_was_retried() {
    let is_outdated_after = |attempts| {
        let mut history = History::default();
        let refusal = Answer::Refused(Refusal::AlreadyExists);
        history.rename("/f", "/g").span(2_000, 2_100).acked_with(3, refusal).attempts(attempts);

        let mut case = healthy();
        case.record.history.extend(history.ops);

        copies::written_since(Run::new(&case.record, &case.evidence), &restore_of("/f"), "/f").count() > 0
    };

    assert!(!is_outdated_after(1));
    assert!(is_outdated_after(2));
}

#[test]
fn a_rollback_excuses_a_replaced_object_even_if_the_import_lacks_its_file() {
    let judge = |snapshot, was_replaced: bool| {
        let mut case = healthy().copies(|copies| copies.object = Some(false));
        case.evidence.audits[0].files.get_mut(&FILE).unwrap().object = Some(true);
        case.evidence.audits[1].incarnation = 1;

        if was_replaced {
            let without_file = Audit { at: at(8_000), files: [].into(), ..case.evidence.audits[0].clone() };
            case.evidence.audits.insert(1, without_file);
        }

        let case = case.fault(9_000, Effect::RolledBack(at(snapshot)));
        let tally = copies::tally(Run::new(&case.record, &case.evidence));
        (tally.violations.len(), tally.skipped.keys().copied().collect::<Vec<_>>())
    };

    assert_eq!(judge(2_000, true), (0, vec![Reason::OlderState]));
    assert_eq!(judge(2_000, false), (1, vec![]));
    // A snapshot from before the write cannot bring the file back.
    assert_eq!(judge(10, true), (1, vec![]));
}

#[test]
fn an_upload_before_the_backup_excuses_no_missing_object() {
    let mut case = healthy().copies(|copies| copies.object = Some(true));
    case.evidence.imports = Some(vec![Import { at: at(9_500), ..restore_of("/f") }]);
    case.evidence.audits.push(Audit { at: at(20_000), incarnation: 1, ..case.evidence.audits[1].clone() });

    let case = case.copies(|copies| copies.object = Some(false));
    let tally = copies::tally(Run::new(&case.record, &case.evidence));

    assert_eq!(Vec::from_iter(tally.violations.iter().map(Violation::name)), ["LostAckedBytes"]);
}

/// A restore at 6 s that brings `FILE` back at `path`.
fn restore_of(path: &str) -> Import {
    let entries = vec![Imported { path: path.into(), dir: false, length: 5, completed: true, id: Some(FILE) }];
    let kind = ImportKind::Restore { mounts: Vec::new(), entries };

    Import { at: at(6_000), index: 1, path: "/".into(), kind }
}
