//! The disks go back to a snapshot with a pending upload, and the bucket does not.

use stormglass_cache::wire::Attributes;
use stormglass_cache::wire::master::{Admin, PosixChange};

use super::*;

/// Modification times of objects, in seconds: before and after every file of these tests.
const EARLIER: u64 = 1;
const LATER: u64 = 4_000_000_000;
const THEIRS: &[u8] = b"what the store has";

/// What a snapshot of both disks holds while `/report` waits for its upload.
fn snapshot_while_pending(length: usize) -> Stored {
    let jindo = Jindo::writing(51, 64 << 20, "ASYNC_THROUGH");
    jindo.store.set_faults(S3Faults { errors: Ratio { num: 1, den: 1 }, ..S3Faults::default() });
    jindo.fuse(move |fuse| async move { put(&fuse, "report", length).await.unwrap() });
    jindo.on_disks()
}

fn without_blocks(mut snapshot: Stored) -> Stored {
    snapshot.retain(|(path, _)| !path.starts_with("/dev/shm"));
    snapshot
}

/// A cluster that starts from the snapshot, over a bucket that has `THEIRS` under the file's name.
fn restored(snapshot: Stored, mtime_s: u64) -> Jindo {
    let jindo = Jindo::on(52, 64 << 20, None, snapshot);
    jindo.put_theirs(mtime_s);
    jindo.run_for(Duration::from_secs(30));
    jindo
}

impl Jindo {
    fn put_theirs(&self, mtime_s: u64) {
        self.store.with_bucket("data", |bucket| {
            bucket.put("d/report", THEIRS.into(), mtime_s);
        });
    }

    fn read_report(&self) -> Result<Vec<u8>, Errno> {
        self.fuse(|fuse| async move {
            fuse.lookup(NodeId::ROOT, "report").await?;
            Ok(get(&fuse, "/report", 3_000_000).await?.to_vec())
        })
    }

    fn conflict_copies(&self) -> Vec<String> {
        self.keys().into_iter().filter(|key| key.starts_with("d/report.conflict-")).collect()
    }

    fn bytes_of(&self, key: &str) -> Vec<u8> {
        self.store.with_bucket("data", |bucket| {
            let object = bucket.get(key).unwrap();
            object.bytes.range(0, object.length).to_vec()
        })
    }

    fn admin(&self, request: Admin) {
        self.fuse(|fuse| async move { fuse.client().admin(request, fuse.client().deadline()).await.unwrap() });
    }
}

#[test]
fn an_old_upload_is_stored_beside_a_newer_object() {
    // One request, a temporary object, and the length of the other object.
    for length in [100, 1_500_000, THEIRS.len()] {
        let jindo = restored(snapshot_while_pending(length), LATER);

        let [copy] = &jindo.conflict_copies()[..] else { panic!("{:?}", jindo.keys()) };
        assert_eq!(jindo.object(copy, "report"), Some((length as u64, true)));
        assert_eq!(jindo.bytes_of("d/report"), THEIRS);
        assert_eq!(jindo.read_report().unwrap(), THEIRS);
        assert_eq!((jindo.observer.sizes().unpersisted, jindo.observer.sizes().conflicts), (0, 1));
    }
}

#[test]
fn a_later_write_takes_the_name_and_the_unknown_object_is_kept() {
    let live = Jindo::writing(53, 64 << 20, "CACHE_THROUGH");
    live.put_theirs(LATER);
    live.fuse(|fuse| async move { put(&fuse, "report", 100).await.unwrap() });

    for jindo in [live, restored(snapshot_while_pending(100), EARLIER)] {
        let [copy] = &jindo.conflict_copies()[..] else { panic!("{:?}", jindo.keys()) };
        assert_eq!(jindo.bytes_of(copy), THEIRS);
        assert_eq!(jindo.object("d/report", "report"), Some((100, true)));
    }
}

#[test]
fn an_upload_that_has_landed_already_is_no_conflict() {
    let jindo = Jindo::on(54, 64 << 20, None, snapshot_while_pending(100));
    jindo.store.with_bucket("data", |bucket| {
        bucket.put("d/report", Content::of("report", 1).bytes(0, 100).into(), LATER);
    });
    jindo.run_for(Duration::from_secs(30));

    assert_eq!(jindo.keys(), ["d/a.bin", "d/report", "d/sub/b.bin"]);
    assert_eq!(jindo.observer.sizes().unpersisted, 0);
}

#[test]
fn a_file_without_blocks_is_read_from_a_newer_object_once_no_worker_is_expected() {
    let told = restored(without_blocks(snapshot_while_pending(100)), LATER);
    told.admin(Admin::Reload { path: "/".into() });
    assert_eq!(told.observer.sizes().unpersisted, 1, "another worker may still bring the block");
    told.admin(Admin::AllWorkersPresent { since_ms: LATER * 1000 });
    assert_eq!(told.read_report(), Err(Errno::EIO), "the worker's directory is newer than the file");

    told.admin(Admin::AllWorkersPresent { since_ms: 0 });
    assert_eq!(told.read_report().unwrap(), THEIRS);
    assert_eq!(told.observer.sizes().unpersisted, 0);
}

#[test]
fn a_leader_that_does_not_know_its_workers_waits_for_them_and_for_an_operator() {
    let waited = restored(without_blocks(snapshot_while_pending(100)), LATER);
    waited.run_for(Duration::from_secs(600));
    assert_eq!(waited.observer.sizes().unpersisted, 1, "waiting alone drops no file");

    waited.admin(Admin::Reload { path: "/".into() });
    assert_eq!(waited.observer.sizes().unpersisted, 1, "a worker that is away may have the file");

    waited.type_in("checkConsistency -r /");
    assert_eq!(waited.read_report().unwrap(), THEIRS);
    assert_eq!(waited.observer.sizes().unpersisted, 0);
}

#[test]
fn a_time_that_a_client_has_set_does_not_make_its_file_the_older_one() {
    let before = Jindo::writing(56, 64 << 20, "ASYNC_THROUGH");
    before.fuse(|fuse| async move { put(&fuse, "first", 1).await.unwrap() });
    before.run_for(Duration::from_secs(5));
    before.store.set_faults(S3Faults { errors: Ratio { num: 1, den: 1 }, ..S3Faults::default() });
    before.fuse(|fuse| async move {
        put(&fuse, "report", 100).await.unwrap();
        let set = PosixChange::Set { path: "/report".into(), attributes: Attributes::default(), mtime_ms: Some(0) };
        fuse.client().change(Change::Posix(set), fuse.client().deadline()).await.answer().unwrap();
    });

    let jindo = restored(before.on_disks(), EARLIER);
    assert_eq!(jindo.object("d/report", "report"), Some((100, true)));
}

#[test]
fn only_an_operator_brings_an_older_object_back() {
    let jindo = restored(without_blocks(snapshot_while_pending(100)), EARLIER);
    jindo.admin(Admin::AllWorkersPresent { since_ms: 0 });
    assert_eq!(jindo.read_report(), Err(Errno::EIO));

    jindo.admin(Admin::Reload { path: "/".into() });
    assert_eq!(jindo.read_report().unwrap(), THEIRS);
}

#[test]
fn a_file_that_was_open_during_the_snapshot_is_loaded_from_the_store() {
    let before = Jindo::writing(55, 64 << 20, "ASYNC_THROUGH");
    before.fuse(|fuse| async move { fuse.client().create("/report", 10, fuse.client().deadline()).await.unwrap() });

    let jindo = restored(before.on_disks(), LATER);
    jindo.admin(Admin::Reload { path: "/".into() });
    assert_eq!(jindo.read_report().unwrap(), THEIRS);
}
