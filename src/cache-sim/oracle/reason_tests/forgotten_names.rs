//! What a forgotten name in a store excuses, and the bugs beside it that are still caught.

use stormglass_cache::fuse::Errno;

use super::errors::failed;
use super::*;
use crate::oracle::forgotten::{Inherited, Inventory, Knowledge};
use crate::oracle::store_keeps::StoreLog;
use crate::oracle::{Call, client_errors, stored};
use crate::world::store_log::{Author, StoreChange};

/// A local store at 6 s with one name, which ends in a slash if it is a directory.
fn store_with(name: &str, knowledge: Knowledge) -> Inventory {
    let entry = Inherited { path: name.trim_end_matches('/').into(), is_dir: name.ends_with('/'), knowledge };
    Inventory { at: at(6_000), point: "/".into(), is_local: true, entries: vec![entry] }
}

fn forgotten(name: &str) -> Inventory {
    store_with(name, Knowledge::Forgotten)
}

fn mkdir() -> Call {
    Call::Mkdir { path: "/e/g".into(), recursive: false }
}

/// The call fails in an incarnation that began at 5 s.
fn refused(call: Call, errno: Errno, inventory: Inventory) -> Case {
    let outcome = Outcome::Unknown { returned: at(200_001), error: "read-only".into(), documented: true };
    let mut case = failed(errno, 1).asked(|history| _ = history.add(call).span(200_000, 200_001).outcome(outcome));

    case.record.lives = vec![at(5_000)];
    case.evidence.inventories.push(inventory);
    case
}

/// Each change has its time in milliseconds, its path and its content.
fn logged(mut case: Case, changes: &[(u64, &str, Option<u64>)]) -> Case {
    let mut log = StoreLog { point: "/".into(), ..StoreLog::default() };
    for &(ms, path, object) in changes {
        log.changes.push(StoreChange { at: at(ms), path: path.into(), object, by: Author::Outside, origin: None });
    }

    case.evidence.stores.push(log);
    case
}

fn is_excused(case: &Case) -> bool {
    client_errors::tally(Run::new(&case.record, &case.evidence)).violations.is_empty()
}

#[test]
fn erofs_needs_a_forgotten_name_of_the_other_kind() {
    let calls = [mkdir(), Call::Create { path: "/e/g".into() }, Call::Rename { from: "/d".into(), to: "/e/g".into() }];

    for (name, expected) in [
        ("/e", [true, true, true]),
        ("/e/", [false, false, false]),
        ("/e/g", [true, false, true]),
        ("/e/g/", [false, true, true]),
        ("/e/g/h", [false, true, true]),
        ("/e/other", [false, false, false]),
    ] {
        let excused = calls.clone().map(|call| is_excused(&refused(call, Errno::EROFS, forgotten(name))));
        assert_eq!(excused, expected, "{name}");
    }
}

#[test]
fn a_forgotten_name_explains_only_erofs_and_only_after_a_restore() {
    // The step also uses `/f`, which is then newer than the restore.
    let restored_early =
        |errno| refused(mkdir(), errno, forgotten("/e/g")).with(|case| case.record.lives = vec![at(15)]);
    assert!(is_excused(&restored_early(Errno::EROFS)));
    assert!(!is_excused(&restored_early(Errno::EIO)));

    let mut never_restored = restored_early(Errno::EROFS);
    never_restored.record.lives.clear();
    never_restored.evidence.inventories.clear();
    assert!(!is_excused(&never_restored));
}

#[test]
fn a_file_from_before_the_restore_explains_only_that_its_data_is_missing() {
    for (errno, expected) in [(Errno::EIO, true), (Errno::EROFS, false), (Errno::ENOSPC, false), (Errno::EBADF, false)]
    {
        assert_eq!(is_excused(&refused(mkdir(), errno, forgotten("/other"))), expected, "{errno}");
    }
}

#[test]
fn a_forgotten_name_moves_only_with_a_later_rename() {
    let renamed_at = |ms, name| {
        let case = refused(mkdir(), Errno::EROFS, forgotten(name));
        case.asked(|history| _ = history.rename("/d", "/e").span(ms, ms + 1).acked(9))
    };
    assert!(is_excused(&renamed_at(7_000, "/d/g")));
    assert!(!is_excused(&renamed_at(3_000, "/d/g")));

    let stored = (1_000, "/d/g", Some(1));
    assert!(is_excused(&logged(renamed_at(7_000, "/d/g"), &[stored, (7_000, "/e/g", Some(1))])));
    assert!(!is_excused(&logged(renamed_at(7_000, "/d/g"), &[stored])));
}

#[test]
fn erofs_is_reported_in_a_bucket_and_for_a_name_that_the_masters_know() {
    for inventory in [
        Inventory { is_local: false, ..forgotten("/e/g") },
        store_with("/e/g", Knowledge::Restored),
        store_with("/e/g", Knowledge::Unlisted),
    ] {
        assert!(!is_excused(&refused(mkdir(), Errno::EROFS, inventory.clone())), "{inventory:?}");
    }
}

#[test]
fn the_object_of_a_restored_file_is_forgotten_only_if_it_may_differ() {
    let with_pending = |path: &str| {
        let case = refused(mkdir(), Errno::EROFS, store_with("/e/g", Knowledge::Restored));
        case.with(|case| case.evidence.restored_unstored.push((path.into(), at(6_000))))
    };

    assert!(is_excused(&with_pending("/e/g")));
    assert!(!is_excused(&with_pending("/e/other")));
}

#[test]
fn erofs_is_reported_once_the_forgotten_file_is_gone() {
    let stored = (1_000, "/e/g", Some(1));
    let after = |changes: &[_]| is_excused(&logged(refused(mkdir(), Errno::EROFS, forgotten("/e/g")), changes));

    assert!(after(&[stored]));
    assert!(!after(&[stored, (9_000, "/e/g", None)]));
    assert!(!after(&[stored, (9_000, "/e/g", Some(2))]));

    let mut restored_again = refused(mkdir(), Errno::EROFS, forgotten("/e/g"));
    restored_again.evidence.inventories.push(Inventory { at: at(9_000), ..forgotten("/other") });
    assert!(!is_excused(&restored_again));
}

#[test]
fn a_forgotten_file_is_in_the_way_as_a_conflict_copy_too() {
    const COPY: &str = "/e/g/h.conflict-d4ef4442";

    // An upload has taken the forgotten file's name, and a delete has then removed all that the cache showed.
    let is_excused_after = |copy_changes: &[_]| {
        let mut changes = vec![(1_000, "/e/g/h", Some(1)), (7_000, "/e/g/h", Some(2)), (8_000, "/e/g/h", None)];
        changes.extend(copy_changes);

        let create = Call::Create { path: "/e/g".into() };
        is_excused(&logged(refused(create, Errno::EROFS, forgotten("/e/g/h")), &changes))
    };

    assert!(is_excused_after(&[(7_000, COPY, Some(1))]));

    assert!(!is_excused_after(&[]), "nothing is left in the store");
    assert!(!is_excused_after(&[(7_000, COPY, Some(1)), (9_000, COPY, None)]), "the copy is gone");
    assert!(!is_excused_after(&[(7_000, COPY, Some(2))]), "the copy keeps a file that the masters knew");
    assert!(!is_excused_after(&[(7_000, "/e/h.conflict-d4ef4442", Some(1))]), "the copy is elsewhere");
    assert!(!is_excused_after(&[(7_000, "/e/g/i.conflict-d4ef4442", Some(1))]), "the copy is of another file");
}

#[test]
fn a_forgotten_file_may_replace_only_a_directory_of_its_name() {
    let is_reported = |call: Call, invoked: u64, inventory| {
        let kind = ImportKind::Revalidate { url: "s3://b/e/g".into(), length: Some(1), directory: Vec::new() };

        let mut case = healthy().asked(|history| _ = history.add(call).span(invoked, invoked + 1).acked(3));
        case.record.lives = vec![at(5_000)];
        case.evidence.inventories.push(inventory);
        case.evidence.imports = Some(vec![Import { at: at(9_000), index: 4, path: "/e/g".into(), kind }]);

        let tally = stored::tally(Run::new(&case.record, &case.evidence));
        tally.violations.iter().any(|found| found.name() == "InodeChanged")
    };

    assert!(!is_reported(mkdir(), 7_000, forgotten("/e/g")));
    assert!(is_reported(mkdir(), 7_000, forgotten("/other")));
    assert!(is_reported(mkdir(), 7_000, forgotten("/e/g/h")));
    assert!(is_reported(Call::Create { path: "/e/g".into() }, 7_000, forgotten("/e/g")));

    // Only a directory from before the mount hides a file from the first listing.
    assert!(!is_reported(mkdir(), 5_500, store_with("/e/g", Knowledge::Unlisted)));
    assert!(is_reported(mkdir(), 7_000, store_with("/e/g", Knowledge::Unlisted)));

    // So does a directory of its name in a bucket.
    let beside = |other| {
        let mut bucket = Inventory { is_local: false, ..store_with("/e/g", Knowledge::Unlisted) };
        bucket.entries.extend(store_with(other, Knowledge::Unlisted).entries);
        bucket
    };
    assert!(!is_reported(mkdir(), 7_000, beside("/e/g/h")));
    assert!(is_reported(mkdir(), 7_000, beside("/e/other/h")));
}
