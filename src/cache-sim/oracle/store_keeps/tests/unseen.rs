//! A version goes only while the cache shows it, and never by the hand of a deposed master.

use super::*;
use crate::oracle::observation::Role;
use crate::oracle::testing::master;
use crate::oracle::{Answer, Refusal};

impl Case {
    fn deleted(self, ms: u64, path: &str) -> Self {
        self.asked(|asked| _ = asked.delete(path).span(ms, ms + 20).acked(9))
    }

    /// The master on this host leads from now on.
    fn elected(self, ms: u64, host: u32, term: u64) -> Self {
        let seen = MasterObservation { host: HostId(host), role: Role::Leader, ..master(ms, host.into(), term) };
        self.with(|case| case.masters.push(seen))
    }

    /// The last change came from this host.
    fn by(self, host: u32) -> Self {
        self.with(|case| case.evidence.stores[0].changes.last_mut().unwrap().origin = Some(Origin::Host(HostId(host))))
    }
}

#[test]
fn a_delete_destroys_another_programs_file_only_in_the_version_that_is_shown() {
    let replaced = || store(&[]).theirs(0, "/m/t", 1).theirs(5_000, "/m/t", 2);
    let unlinked = |case: Case| case.deleted(9_000, "/m/t").removed(9_010, "/m/t");
    let moved = |case: Case| {
        let case = case.asked(|asked| _ = asked.rename("/m/t", "/m/u").span(8_000, 8_020).acked(1));
        case.put(8_005, "/m/u", 2).removed(8_010, "/m/t").deleted(9_000, "/m/u").removed(9_010, "/m/u")
    };
    let kept = replaced().deleted(9_000, "/m/t").put(9_005, "/m/t.conflict-0000beef", 2).removed(9_010, "/m/t");

    expect([
        (unlinked(store(&[]).theirs(0, "/m/t", 1)), ""),
        (unlinked(replaced()), "ForeignObjectDestroyed"),
        (unlinked(replaced().sighted(6_000, "/m/t")), ""),
        (unlinked(replaced().sighted(4_000, "/m/t")), "ForeignObjectDestroyed"),
        (unlinked(replaced().sighted(6_000, "/m/other")), "ForeignObjectDestroyed"),
        (moved(replaced()), "ForeignObjectDestroyed"),
        (moved(replaced().sighted(6_000, "/m/t")), ""),
        (kept, ""),
    ]);
}

#[test]
fn a_write_replaces_another_programs_file_only_in_the_version_that_is_shown() {
    let written = |case: Case| case.asked(|asked| _ = asked.create("/m/t").span(20, 21).acked(1)).put(30, "/m/t", 2);
    let theirs = || store(&["/m/t"]).theirs(10, "/m/t", 1);

    expect([(written(theirs()), "ForeignObjectDestroyed"), (written(theirs().sighted(15, "/m/t")), "")]);
}

#[test]
fn a_delete_after_a_restore_spares_what_the_restore_has_forgotten() {
    let unlinked = |case: Case| case.deleted(200, "/m/f").removed(210, "/m/f");
    let forgotten = || {
        let restore = ImportKind::Restore { mounts: vec![("/m".into(), false)], entries: Vec::new() };
        store(&[]).put(10, "/m/d/f", 1).import(100, restore)
    };
    let tree_removed = |case: Case| case.deleted(200, "/m/d").removed(210, "/m/d/f");

    expect([
        (unlinked(restored_after_a_later_version(&[])), "NewerObjectOverwritten"),
        (unlinked(restored_after_a_later_version(&[]).sighted(150, "/m/f")), ""),
        (unlinked(restored_after_a_later_version(&[]).sighted(90, "/m/f")), "NewerObjectOverwritten"),
        (tree_removed(forgotten()), "ObjectDropped"),
        (tree_removed(forgotten().sighted(150, "/m/d/f")), "NoReference"),
    ]);
}

#[test]
fn a_delete_that_was_sent_before_a_restore_is_judged_by_the_state_that_sent_it() {
    let restored = || restored_after_a_later_version(&[]).elected(0, 1, 1);
    let unlinked = |case: Case| case.deleted(200, "/m/f").removed(210, "/m/f");

    expect([
        (unlinked(restored()), ""),
        (unlinked(restored().elected(1_000, 1, 2)), ""),
        (unlinked(restored().elected(150, 1, 2)), "NewerObjectOverwritten"),
        (restored().removed(210, "/m/f"), "ObjectDropped"),
    ]);
}

#[test]
fn a_delete_that_a_new_cluster_refuses_may_have_reached_the_store_before() {
    let refused = |attempts| {
        let answer = Answer::Refused(Refusal::NotFound);
        let case = store(&[]).put(10, "/m/f", 1).removed(210, "/m/f");
        case.asked(|asked| _ = asked.delete("/m/f").span(200, 900).attempts(attempts).acked_with(1, answer))
    };
    let refused_rename = |case: Case| {
        let answer = Answer::Refused(Refusal::NotFound);
        let case = case.removed(210, "/m/f");
        case.asked(|asked| _ = asked.rename("/m/f", "/m/g").span(200, 900).attempts(2).acked_with(1, answer))
    };
    let stored = || store(&[]).put(10, "/m/f", 1);
    let begun_at = |ms| move |case: &mut Case| case.lives.push(at(ms));

    expect([
        (refused(2).with(begun_at(500)), "OlderState NoReference"),
        (refused_rename(stored().put(205, "/m/g", 1)).with(begun_at(500)), "OlderState NoReference"),
        (refused_rename(stored()).with(begun_at(500)), "ObjectDropped NoReference"),
        (refused(2), "ObjectDropped"),
        (refused(1).with(begun_at(500)), "ObjectDropped NoReference"),
        (refused(2).with(begun_at(1_000)), "ObjectDropped NoReference"),
    ]);
}

#[test]
fn a_write_that_an_earlier_restore_has_undone_is_not_in_a_later_upload() {
    let restored_again = |case: Case| {
        let first = Imported { path: "/m/f".into(), dir: false, length: 5, completed: true, id: Some(InodeId(1)) };
        case.import(300, ImportKind::Restore { mounts: vec![("/m".into(), false)], entries: vec![first] })
    };
    let restored = || restored_after_a_later_version(&["/m/f"]).put(150, COPY, 2).put(160, "/m/f", 3);
    let rewritten = restored().asked(|asked| _ = asked.complete("/m/f", 3, 5).span(140, 145).acked(2));

    expect([
        (restored_again(restored()).put(310, "/m/f", 4), "OlderState NoReference"),
        (restored_again(rewritten).put(310, "/m/f", 4), "NewerObjectOverwritten OlderState"),
    ]);
}

#[test]
fn a_deposed_master_destroys_nothing_that_its_successor_has_stored() {
    let taken_over = |files| store(files).elected(0, 1, 1).put(10, "/m/f", 1).by(1).elected(1_000, 2, 2);
    let rewritten = |files| taken_over(files).put(2_000, "/m/f", 2).by(2);
    // A client's delete is under way, so only the master tells the late removal from the right one.
    let removed_by = |case: Case, host| case.deleted(5_000, "/m/f").removed(5_010, "/m/f").by(host);

    expect([
        (removed_by(rewritten(&[]), 1), "ObjectDropped"),
        (removed_by(rewritten(&[]), 2), ""),
        (removed_by(rewritten(&[]).elected(4_000, 1, 3), 1), ""),
        (removed_by(taken_over(&[]), 1), ""),
        (removed_by(taken_over(&[]).put(2_000, "/m/f", 1).by(2), 1), "ObjectDropped"),
        (rewritten(&["/m/f"]).put(5_000, "/m/f", 3).by(1), "ObjectDropped"),
        (rewritten(&["/m/f"]).put(5_000, "/m/f", 2).by(1), ""),
    ]);
}
