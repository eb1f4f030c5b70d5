//! Runs that a rule or an exemption lets pass, and bugs right beside them.

mod unseen;

use stormglass_cache::wire::InodeId;

use super::*;
use crate::base::HostId;
use crate::oracle::Outcome;
use crate::oracle::evidence::{Evidence, Imported};
use crate::oracle::fault_ledger::Cause;
use crate::oracle::observation::MasterObservation;
use crate::oracle::record::Outage;
use crate::oracle::testing::{History, at, file};
use crate::oracle::{FinalTree, RunRecord};

const TEMPORARY: &str = "/m/.alluxio_ufs_persistence/1-2";
const COPY: &str = "/m/f.conflict-0000beef";

struct Case {
    history: History,
    evidence: Evidence,
    files: Vec<&'static str>,
    lives: Vec<SimTime>,
    core: Core,
    masters: Vec<MasterObservation>,
}

/// A store at `/m`, and the files that the namespace has in the end.
fn store(files: &[&'static str]) -> Case {
    let log = StoreLog { point: "/m".into(), timed: true, ..StoreLog::default() };
    let evidence = Evidence { stores: vec![log], ..Evidence::default() };
    let case = Case {
        history: History::default(),
        evidence,
        files: files.into(),
        lives: Vec::new(),
        core: Core::default(),
        masters: Vec::new(),
    };
    case.import(0, ImportKind::Mount { read_only: false, entries: Vec::new() })
}

impl Case {
    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn import(self, ms: u64, kind: ImportKind) -> Self {
        let import = Import { at: at(ms), index: 1, path: "/m".into(), kind };
        self.with(|case| case.evidence.imports.get_or_insert_default().push(import))
    }

    fn change(self, ms: u64, path: &str, object: Option<u64>, by: Author) -> Self {
        self.with(|case| {
            case.evidence.stores[0].changes.push(StoreChange {
                at: at(ms),
                path: path.into(),
                object,
                by,
                origin: None,
            })
        })
    }

    fn put(self, ms: u64, path: &str, object: u64) -> Self {
        self.change(ms, path, Some(object), Author::Process)
    }

    fn theirs(self, ms: u64, path: &str, object: u64) -> Self {
        self.change(ms, path, Some(object), Author::Outside)
    }

    fn removed(self, ms: u64, path: &str) -> Self {
        self.change(ms, path, None, Author::Process)
    }

    /// The cache comes to show the version that its store has at `path`.
    fn sighted(self, ms: u64, path: &str) -> Self {
        self.with(|case| case.evidence.sightings.push((path.into(), at(ms))))
    }

    fn asked(self, ask: impl FnOnce(&mut History)) -> Self {
        self.with(|case| ask(&mut case.history))
    }

    fn fault(self, ms: u64, layer: Layer) -> Self {
        let effect = Effect::Blocked { layer, member: "m".into(), host: HostId(0) };
        self.with(|case| case.evidence.ledger.add(&Cause::other("a fault"), effect, at(ms)))
    }

    /// The findings and the reasons to skip, in words.
    fn verdict(self) -> String {
        let entries = self.files.iter().map(|path| ((*path).to_owned(), file(path, 1, 1))).collect();
        let final_tree = Some(FinalTree { entries, ..FinalTree::default() });
        let (history, lives, core) = (self.history.ops, self.lives, self.core);
        let record = RunRecord {
            history,
            lives,
            core,
            masters: self.masters,
            final_tree,
            ended: at(2_000_000),
            ..RunRecord::default()
        };
        let tally = tally(Run::new(&record, &self.evidence));
        let skipped = tally.skipped.keys().map(|reason| format!("{reason:?}"));
        tally.violations.iter().map(|found| found.name().to_owned()).chain(skipped).collect::<Vec<_>>().join(" ")
    }
}

#[track_caller]
fn expect<const N: usize>(table: [(Case, &str); N]) {
    let (got, wanted): (Vec<_>, Vec<_>) = table.into_iter().map(|(case, wanted)| (case.verdict(), wanted)).unzip();
    assert_eq!(got, wanted);
}

#[test]
fn an_object_goes_only_when_it_is_deleted_or_has_a_copy() {
    let stored = |files| store(files).put(10, "/m/f", 1);
    let renamed = |files| stored(files).asked(|asked| _ = asked.rename("/m/f", "/m/g").span(20, 50).acked(1));
    let deleted = |from, to| stored(&[]).asked(|asked| _ = asked.delete("/m/f").span(from, to).acked(1));
    let retried =
        || store(&[]).asked(|asked| _ = asked.delete("/m/f").span(0, 5).acked(1).attempts(2)).fault(2, Layer::Network);
    let given_up = || store(&[]).asked(|asked| _ = asked.delete("/m/f").span(0, 5));
    let rolled_back = |to| {
        let case = store(&[]).asked(|asked| _ = asked.delete("/m/f").span(0, 5).acked(1));
        case.with(|case| case.evidence.ledger.add(&Cause::other("a restore"), Effect::RolledBack(at(to)), at(8)))
    };
    expect([
        (given_up().put(10, "/m/f", 1).removed(200_000, "/m/f"), ""),
        (given_up().put(190_000, "/m/f", 1).removed(200_000, "/m/f"), "ObjectDropped"),
        (given_up().fault(2, Layer::Network).put(190_000, "/m/f", 1).removed(200_000, "/m/f"), "Blocked"),
        (given_up().fault(2, Layer::Network).put(190_000, "/m/g", 1).removed(200_000, "/m/g"), "ObjectDropped"),
        (
            given_up().fault(2, Layer::Network).theirs(190_000, "/m/f", 1).removed(200_000, "/m/f"),
            "ForeignObjectDestroyed",
        ),
        (rolled_back(3).put(10, "/m/f", 1).removed(30, "/m/f"), "ObjectDropped"),
        (rolled_back(7).put(10, "/m/f", 1).removed(30, "/m/f"), "ObjectDropped"),
        (rolled_back(3).put(10, "/m/g", 1).removed(30, "/m/g"), "ObjectDropped"),
        (stored(&[]).removed(30, "/m/f"), "ObjectDropped"),
        (stored(&[]).change(30, "/m/f", None, Author::PowerLoss), ""),
        (deleted(20, 50).removed(30, "/m/f"), ""),
        // A request that came late.
        (deleted(0, 5).removed(30, "/m/f"), "ObjectDropped"),
        (renamed(&["/m/g"]).put(25, "/m/g", 1).removed(30, "/m/f"), ""),
        (renamed(&["/m/g"]).removed(30, "/m/f").put(40, "/m/g", 2), "ObjectDropped"),
        (renamed(&["/m/g"]).put(25, "/m/g", 2).removed(30, "/m/f"), "ObjectDropped"),
        (renamed(&["/m/h"]).put(25, "/m/h", 1).removed(30, "/m/f"), "ObjectDropped"),
        (renamed(&[]).put(25, "/m/g", 1).removed(28, "/m/g").removed(30, "/m/f"), "ObjectDropped"),
        (retried().put(40, "/m/f", 1).removed(50, "/m/f"), "ObjectDropped"),
        (retried().put(40, "/m/f", 1).removed(200_000, "/m/f"), "ObjectDropped"),
        // It is undone.
        (renamed(&["/m/f"]).put(25, "/m/g", 1).removed(30, "/m/g"), ""),
        (renamed(&["/m/f"]).put(25, "/m/g", 1).removed(60, "/m/g"), "ObjectDropped"),
    ]);
}

#[test]
fn what_another_program_wrote_stays_unless_a_client_names_it() {
    let copied = || {
        let case = store(&[]).theirs(10, "/m/d/t", 1).put(25, "/m/e/t", 1);
        case.asked(|asked| _ = asked.rename("/m/d", "/m/e").span(20, 50).acked(1))
    };
    let given_up = |ms| store(&[]).asked(|asked| _ = asked.delete("/m/t").span(0, 5)).theirs(ms, "/m/t", 1);
    let replaced = || store(&["/m/t"]).theirs(10, "/m/t", 1).sighted(15, "/m/t").put(30, "/m/t", 2);
    expect([
        (copied().removed(30, "/m/d/t"), ""),
        (copied().theirs(27, "/m/d/t", 2), ""),
        (copied().theirs(27, "/m/d/t", 2).removed(30, "/m/d/t"), "ForeignObjectDestroyed"),
        (given_up(10).sighted(15, "/m/t").removed(90_000, "/m/t"), ""),
        (given_up(60_000).sighted(60_005, "/m/t").removed(90_000, "/m/t"), "ForeignObjectDestroyed"),
        (replaced(), "ForeignObjectDestroyed"),
        (replaced().asked(|asked| _ = asked.create("/m/t").span(20, 21).acked(1)), ""),
        (
            store(&["/m/t"])
                .asked(|asked| _ = asked.create("/m/t").span(0, 1).acked(1))
                .put(5, "/m/t", 3)
                .theirs(10, "/m/t", 1)
                .sighted(15, "/m/t")
                .put(30, "/m/t", 2),
            "ForeignObjectDestroyed",
        ),
    ]);
}

#[test]
fn an_object_of_no_file_needs_a_cause() {
    let left = |ms| store(&[]).put(ms, "/m/f", 1).asked(|asked| _ = asked.delete("/m/f").span(20, 30).acked(1));
    let restore = || ImportKind::Restore { mounts: vec![("/m".into(), false)], entries: Vec::new() };
    let stale = |from, until| {
        move |case: &mut Case| case.evidence.stores[0].stale.push(Window { from: at(from), until: at(until) })
    };
    let created =
        |path, ms| store(&[]).put(10, "/m/f", 1).asked(|asked| _ = asked.create(path).span(ms, ms + 1).acked(1));
    let made_dir = |path| store(&[]).put(10, "/m/f", 1).asked(|asked| _ = asked.mkdir(path).span(45, 46).acked(1));
    let renamed =
        |from, to| store(&[]).put(10, "/m/f", 1).asked(|asked| _ = asked.rename(from, to).span(45, 46).acked(1));
    let moved = |content| {
        let case = store(&[]).put(10, "/m/d/f", 1).put(55, "/m/e/f", content).removed(56, "/m/d/f");
        case.asked(|asked| _ = asked.rename("/m/d", "/m/e").span(50, 60).acked(1))
    };
    let moved_later = |taken, content| {
        let case = store(&[]).put(10, "/m/d/f", 1).put(75, "/m/e/f", content).removed(76, "/m/d/f");
        let case = case.asked(|asked| _ = asked.mkdir(taken).span(45, 46).acked(1));
        case.asked(|asked| _ = asked.rename("/m/d", "/m/e").span(70, 80).acked(2))
    };
    let temporary = || store(&[]).put(10, TEMPORARY, 1);
    let new_cluster = |case: Case| {
        case.with(|case| case.lives.push(at(40)))
            .import(50, ImportKind::Mount { read_only: false, entries: Vec::new() })
    };
    let remounted = |case: Case, ms| {
        case.import(ms, ImportKind::Unmount).import(ms + 1, ImportKind::Mount { read_only: false, entries: Vec::new() })
    };
    expect([
        (left(10), "ObjectLeftBehind"),
        (left(10).fault(5, Layer::Network), "ObjectLeftBehind"),
        (left(40).fault(5, Layer::Network), "Blocked"),
        (left(40).fault(5, Layer::Process), "ObjectLeftBehind"),
        (left(200_000).fault(5, Layer::Network), "ObjectLeftBehind"),
        (left(10).import(40, restore()), "OlderState"),
        (left(10).import(5, restore()), "ObjectLeftBehind"),
        (moved(1).import(40, restore()), "OlderState"),
        (moved(1).import(5, restore()), "ObjectLeftBehind"),
        (moved(2).import(40, restore()), "ObjectDropped ObjectLeftBehind"),
        (left(10).with(stale(5, 40)), "NoReference"),
        (left(10).with(stale(5, 15)), "ObjectLeftBehind"),
        (new_cluster(left(10)), "ObjectLeftBehind"),
        (new_cluster(created("/m/f", 45)), "OlderState"),
        (new_cluster(created("/m/f", 55)), "ObjectLeftBehind"),
        (new_cluster(created("/m/g", 45)), "ObjectLeftBehind"),
        (new_cluster(made_dir("/m/f")), "OlderState"),
        (new_cluster(made_dir("/m")), "ObjectLeftBehind"),
        (new_cluster(renamed("/m/g", "/m/f")), "OlderState"),
        (new_cluster(renamed("/m/g", "/m/h")), "ObjectLeftBehind"),
        (new_cluster(moved_later("/m/d/f", 1)), "OlderState"),
        (new_cluster(moved_later("/m/d/f", 2)), "ObjectDropped ObjectLeftBehind"),
        (
            new_cluster(moved_later("/m/d/f", 1).with(|case| _ = case.evidence.stores[0].changes.pop())),
            "ObjectLeftBehind OlderState",
        ),
        (new_cluster(moved_later("/m/e/f", 1)), "ObjectLeftBehind"),
        (temporary(), "TemporaryObjectLeft"),
        (store(&[]).put(10, "/m/.stormglass-new.1", 1), "TemporaryObjectLeft"),
        (
            store(&["/m/f"]).put(10, "/m/.stormglass-new.1", 1).removed(10, "/m/.stormglass-new.1").put(10, "/m/f", 1),
            "",
        ),
        (new_cluster(temporary()), "OlderState"),
        (remounted(temporary(), 20), "OlderState"),
        (remounted(temporary(), 5), "TemporaryObjectLeft"),
        (remounted(left(10), 40), "ObjectLeftBehind"),
        (left(10).import(40, ImportKind::Unmount), "NoReference"),
        (temporary().fault(5, Layer::Network), "Blocked"),
        (temporary().fault(5, Layer::Service), "TemporaryObjectLeft"),
    ]);
}

#[test]
fn an_object_that_arrived_after_its_delete_keeps_its_cause_through_a_rename() {
    let deleted = || store(&[]).asked(|asked| _ = asked.delete("/m/d/f").span(20, 30).acked(1));
    let created_again = || deleted().asked(|asked| _ = asked.create("/m/d/f").span(32, 35).acked(2));
    let renamed_later = |case: Case, stored_at| {
        case.put(stored_at, "/m/d/f", 1)
            .asked(|asked| _ = asked.rename("/m/d", "/m/e").span(500_000, 500_030).acked(3))
            .put(500_010, "/m/e/f", 1)
            .removed(500_020, "/m/d/f")
    };

    expect([
        (renamed_later(deleted().fault(5, Layer::Network), 40), "Blocked"),
        (renamed_later(deleted(), 40), "ObjectLeftBehind"),
        // The delete has missed it.
        (renamed_later(deleted().fault(5, Layer::Network), 10), "ObjectLeftBehind"),
        (renamed_later(created_again().fault(5, Layer::Network), 40), "ObjectLeftBehind"),
    ]);
}

#[test]
fn a_closed_file_is_stored_in_time() {
    let of_length =
        |length| store(&["/m/f"]).asked(|asked| _ = asked.complete("/m/f", 1, length).span(10, 20).acked(1));
    let (closed, slow) = (|| of_length(5), |case: &mut Case| case.evidence.stores[0].slow.push(0));
    let backlog = |asked: &mut History| {
        for n in 0..UPLOADS_AT_ONCE {
            asked.complete(&format!("/m/b/{n}"), 2, 5).span(30, 40).acked(2);
        }
        asked.delete("/m/b").span(50, 60).acked(3);
    };
    let another = |asked: &mut History| {
        asked.complete("/m/g", 2, 5).span(30, 40).acked(2);
        asked.delete("/m/g").span(50, 60).acked(3);
    };
    let one_upload = |case: &mut Case| case.evidence.stores[0].one_upload = true;
    let no_quorum = |from, until| {
        let outage = Outage { from: at(from), until: Some(at(until)), why: String::new(), quorum: false };
        move |case: &mut Case| case.core = Core::Beyond(vec![outage])
    };
    expect([
        (closed().with(no_quorum(50, 60)), "Blocked"),
        (closed().with(no_quorum(0, 5)), "UploadLate"),
        (closed().with(no_quorum(130_000, 140_000)), "UploadLate"),
        (closed().put(120_000, "/m/f", 1), ""),
        (closed().put(121_000, "/m/f", 1), "UploadLate"),
        (closed().put(5, "/m/f", 1), "UploadLate"),
        (closed().asked(|asked| _ = asked.delete("/m/f").span(30, 40).acked(2)), ""),
        (closed().fault(50, Layer::Service), "Blocked"),
        (closed().fault(50, Layer::Service).with(slow), "UploadLate"),
        (closed().fault(130_000, Layer::Service), "UploadLate"),
        (closed().asked(backlog), "NotDue"),
        (closed().asked(another), "UploadLate"),
        (closed().asked(another).with(one_upload), "NotDue"),
        (closed().with(one_upload), "UploadLate"),
        (of_length(TIMED_MAX + 1), "TooLarge"),
        (closed().import(50, ImportKind::Unmount), "UnmountDroppedFile NoReference"),
        (closed().fault(30, Layer::Service).import(50, ImportKind::Unmount), "UnmountDroppedFile NoReference"),
        (closed().fault(30, Layer::Power).import(50, ImportKind::Unmount), "Blocked NoReference"),
    ]);
}

/// `/m/f` is written twice and stored, and at 100 ms the metadata goes back to when its first version was pending.
fn restored_after_a_later_version(files: &[&'static str]) -> Case {
    let first = Imported { path: "/m/f".into(), dir: false, length: 5, completed: true, id: Some(InodeId(1)) };
    store(files)
        .with(|case| case.evidence.stores[0].timed = false)
        .asked(|asked| _ = asked.complete("/m/f", 1, 5).span(10, 20).acked(1))
        .put(25, "/m/f", 1)
        .asked(|asked| _ = asked.complete("/m/f", 2, 5).span(30, 40).acked(2))
        .put(50, "/m/f", 2)
        .import(100, ImportKind::Restore { mounts: vec![("/m".into(), false)], entries: vec![first] })
}

#[test]
fn an_upload_after_a_restore_keeps_a_newer_object() {
    let restored = || restored_after_a_later_version(&["/m/f"]);
    let renamed_over = |asked: &mut History| _ = asked.rename("/m/g", "/m/f").span(105, 115).acked(3);
    let renamed_before = || restored().asked(|asked| _ = asked.rename("/m/g", "/m/f").span(60, 70).acked(3));
    let resumed = |case: &mut Case| case.evidence.resumed.extend(case.history.ops.last().map(|op| (op.op, at(100))));
    let noticed = |ms| restored().sighted(ms, "/m/f");
    // The second version is stored before its close has returned, so the object may be the first version's.
    let unordered = restored().with(|case| case.evidence.stores[0].changes[1].at = at(35));
    expect([
        (noticed(105).put(110, "/m/f", 3), ""),
        (noticed(125).put(110, "/m/f", 3), ""),
        (noticed(5_000).put(110, "/m/f", 3), "NewerObjectOverwritten"),
        (unordered.put(110, "/m/f", 1), "NoReference"),
        // A restore is no reason to remove the newer object.
        (restored_after_a_later_version(&[]).removed(110, "/m/f"), "ObjectDropped"),
        (renamed_before().with(resumed).put(110, "/m/f", 3), "NewerObjectOverwritten"),
        (renamed_before().put(110, "/m/f", 3), "NewerObjectOverwritten"),
        (restored().put(110, "/m/f", 1), "NewerObjectOverwritten"),
        (restored().put(105, COPY, 2).put(110, "/m/f", 1), "OlderState"),
        (restored().put(105, COPY, 1).put(110, "/m/f", 1), "NewerObjectOverwritten OlderState"),
        (restored().put(110, COPY, 1), "OlderState"),
        (restored().asked(renamed_over).put(110, "/m/f", 3), "NewerObjectOverwritten"),
        (noticed(102).asked(renamed_over).put(110, "/m/f", 3), ""),
    ]);
}

#[test]
fn a_restored_file_may_replace_the_object_that_it_was_renamed_over() {
    // File 1 is written first, as `/m/g`. The restore brings it back as `/m/f`, which file 2 had from 30 ms on.
    let renamed = |from, until, index| {
        let mut case = restored_after_a_later_version(&["/m/f"]);
        case.history = History::default();
        case.history.complete("/m/g", 1, 5).span(10, 20).acked(1);
        case.history.complete("/m/f", 2, 5).span(30, 40).acked(3);
        case.history.rename("/m/g", "/m/f").span(from, until).acked(index);

        case.put(110, "/m/f", 1)
    };

    expect([
        (renamed(60, 70, 4), ""),
        (renamed(21, 70, 4), ""),
        (renamed(21, 23, 2), "NewerObjectOverwritten"),
        (renamed(21, 70, 2), "NewerObjectOverwritten"),
    ]);
}

#[test]
fn a_delayed_upload_may_land_after_the_restore_that_took_its_file() {
    let created_at = |ms| {
        let mut case = store(&[]);
        case.history.create("/m/f").span(ms, ms + 1).acked(1);

        let restore = ImportKind::Restore { mounts: vec![("/m".into(), false)], entries: Vec::new() };
        case.import(100, restore).put(110, "/m/f", 1)
    };

    expect([
        (created_at(80).fault(90, Layer::Network), "Blocked"),
        (created_at(80), "ObjectLeftBehind"),
        (created_at(80).fault(105, Layer::Network), "ObjectLeftBehind"),
        (created_at(102).fault(90, Layer::Network), "ObjectLeftBehind"),
    ]);
}

#[test]
fn an_empty_restored_file_may_replace_only_an_empty_object() {
    let logged_as_empty = |position: usize| {
        move |case: &mut Case| {
            let log = &mut case.evidence.stores[0];
            log.empty_puts.push(log.changes[position].clone());
        }
    };
    let with_lengths = |restored, newer| {
        let mut case = restored_after_a_later_version(&["/m/f"]);
        case.history = History::default();
        case.history.complete("/m/f", 1, restored).span(10, 20).acked(1);
        case.history.complete("/m/f", 2, newer).span(30, 40).acked(2);

        for (position, length) in [restored, newer].into_iter().enumerate() {
            if length == 0 {
                case = case.with(logged_as_empty(position));
            }
        }

        case.put(110, "/m/f", 3)
    };

    let emptied = |asked: &mut History| _ = asked.complete("/m/f", 3, 0).span(104, 106).acked(3);

    let given_up = |asked: &mut History| {
        let outcome = Outcome::Unknown { returned: at(24), error: "timed out".into(), documented: true };
        asked.complete("/m/f", 4, 0).span(22, 24).outcome(outcome);
    };
    let began_empty = |asked: &mut History| _ = asked.complete("/m/f", 4, 0).span(5, 6).acked(0);
    let journaled = |path: &'static str, restored_ms| {
        move |case: &mut Case| case.evidence.restored_empty_uploads.push((path.into(), at(restored_ms)))
    };

    // A close that writes through ends after its upload. The object of 50 ms may be from this close, or from the one before.
    let open_close = |asked: &mut History| _ = asked.complete("/m/f", 4, 0).span(45, 60).acked(3);

    expect([
        (with_lengths(0, 5).asked(open_close).with(logged_as_empty(1)), "NoReference"),
        (with_lengths(0, 5).asked(open_close), "NewerObjectOverwritten"),
        (with_lengths(5, 5).asked(open_close).with(logged_as_empty(1)), "NewerObjectOverwritten"),
        (with_lengths(5, 0).with(journaled("/m/f", 100)), "NoReference"),
        (with_lengths(5, 5).with(journaled("/m/f", 100)), "NewerObjectOverwritten"),
        (with_lengths(5, 0).with(journaled("/m/other", 100)), "NewerObjectOverwritten"),
        (with_lengths(5, 0).with(journaled("/m/f", 8)), "NewerObjectOverwritten"),
        (with_lengths(5, 0).asked(began_empty), "NewerObjectOverwritten"),
        (with_lengths(5, 0).asked(given_up), "NewerObjectOverwritten"),
        (with_lengths(5, 0).asked(emptied), "NoReference"),
        (with_lengths(5, 5).asked(emptied), "NewerObjectOverwritten"),
        (with_lengths(0, 0), "NoReference"),
        (with_lengths(0, 5), "NewerObjectOverwritten"),
        (with_lengths(5, 0), "NewerObjectOverwritten"),
    ]);
}

#[test]
fn only_a_forgotten_directory_of_its_name_may_hide_an_object() {
    use crate::oracle::forgotten::{Inherited, Inventory, Knowledge};

    let directory = || vec![Imported { path: "/m/f".into(), dir: true, length: 0, completed: true, id: None }];
    let stored_beside = |name: &str, knowledge| {
        let entries = vec![Inherited { path: name.into(), is_dir: false, knowledge }];
        let inventory = Inventory { at: at(5), point: "/m".into(), is_local: false, entries };

        store(&[]).put(10, "/m/f", 1).with(|case| case.evidence.inventories.push(inventory))
    };
    let listed_at = |ms, case: Case| {
        let kind = ImportKind::Revalidate { url: "s3://b/f".into(), length: None, directory: directory() };
        let import = Import { at: at(ms), index: 2, path: "/m/f".into(), kind };

        case.with(|case| case.evidence.imports.get_or_insert_default().push(import))
    };
    let mount = || ImportKind::Mount { read_only: false, entries: directory() };

    expect([
        (listed_at(20, stored_beside("/m/f/g", Knowledge::Forgotten)), "OlderState"),
        (listed_at(8, stored_beside("/m/f/g", Knowledge::Forgotten)), "ObjectLeftBehind"),
        (listed_at(20, stored_beside("/m/f/g", Knowledge::Restored)), "ObjectLeftBehind"),
        (listed_at(20, stored_beside("/m/other/g", Knowledge::Forgotten)), "ObjectLeftBehind"),
        (stored_beside("/m/f/g", Knowledge::Forgotten), "ObjectLeftBehind"),
        (stored_beside("/m/f/g", Knowledge::Forgotten).import(20, mount()), "OlderState"),
        (stored_beside("/m/f/g", Knowledge::Restored).import(20, mount()), "ObjectLeftBehind"),
    ]);
}

#[test]
fn a_conflict_copy_needs_a_cause() {
    let written = |asked: &mut History| _ = asked.create("/m/f").span(20, 21).acked(1);
    // The second of three clusters gets a file before its mount.
    let new_clusters = |created: &str| {
        let mount = || ImportKind::Mount { read_only: false, entries: Vec::new() };
        let case = store(&["/m/f"]).put(10, "/m/f", 1).asked(|asked| _ = asked.create(created).span(45, 46).acked(1));
        let case = case.with(|case| case.lives = vec![at(40), at(90)]).import(50, mount()).import(95, mount());
        case.put(60, COPY, 1).put(61, "/m/f", 2)
    };
    // A directory of the first cluster is renamed in the second.
    let moved = |created: &str| {
        let case = store(&["/m/e/f"]).put(10, "/m/d/f", 1).with(|case| case.lives.push(at(40)));
        case.asked(|asked| _ = asked.create(created).span(45, 46).acked(1))
            .import(50, ImportKind::Mount { read_only: false, entries: Vec::new() })
            .asked(|asked| _ = asked.rename("/m/d", "/m/e").span(70, 80).acked(2))
            .put(75, "/m/e/f", 1)
            .removed(76, "/m/d/f")
            .put(90, "/m/e/f.conflict-0000beef", 1)
            .put(91, "/m/e/f", 2)
    };
    let upgraded_at = |ms| {
        let case = store(&["/m/f"]).put(10, "/m/f", 1).put(30, COPY, 1).put(31, "/m/f", 2);
        case.with(|case| case.evidence.stores[0].unguarded_until = at(ms))
    };
    expect([
        (moved("/m/d/f"), "OlderState"),
        (upgraded_at(20), "NoReference"),
        (upgraded_at(5), "NeedlessConflict"),
        (moved("/m/d/g"), "NeedlessConflict"),
        (new_clusters("/m/f"), "OlderState"),
        (new_clusters("/m/g"), "NeedlessConflict"),
        (store(&["/m/f"]).put(10, "/m/f", 1).put(30, COPY, 1).put(31, "/m/f", 2), "NeedlessConflict"),
        (store(&["/m/f"]).theirs(10, "/m/f", 1).asked(written).put(30, COPY, 1).put(31, "/m/f", 2), ""),
        (
            restored_after_a_later_version(&["/m/g"]).put(110, "/m/g", 3).put(120, "/m/g.conflict-00000000", 3),
            "NeedlessConflict OlderState",
        ),
    ]);
}
