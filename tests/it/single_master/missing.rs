//! A restore brings back files that count as stored, and the bucket no longer has them.

use super::commands::typed;
use super::*;

const QUOTA: u64 = 4 << 20;
const LENGTH: usize = 2 << 20;
/// Modification times of objects, in seconds: before and after every file of these tests.
const EARLIER: u64 = 1;
const LATER: u64 = 4_000_000_000;
const THEIRS: &[u8] = b"what the store has";

/// A cluster that has stored `/weights`, and whose worker has been told that it may evict the file.
fn with_stored_file() -> Jindo {
    let jindo = Jindo::writing(61, QUOTA, "CACHE_THROUGH");
    jindo.fuse(|fuse| async move { put(&fuse, "weights", LENGTH).await.unwrap() });
    jindo.run_for(Duration::from_secs(10));
    jindo
}

/// A cluster that starts from a snapshot of the other's disks, over a bucket without the files that the other has written.
/// The other cluster must outlive it, because a thread has one current world.
fn restored(before: &Jindo) -> Jindo {
    Jindo::on(62, QUOTA, None, before.on_disks())
}

impl Jindo {
    pub(super) fn type_in(&self, line: &'static str) -> (u8, String) {
        self.fuse(move |fuse| async move { typed(fuse.client(), &format!("alluxio fs {line}")).await })
    }

    /// Writes a file that fits only if the cached files are evicted.
    fn crowd(&self) -> Result<(), Errno> {
        self.run_for(Duration::from_secs(20));
        self.fuse(|fuse| async move { put(&fuse, "crowd", 3 << 20).await })
    }

    fn length_read(&self, path: &'static str, length: usize) -> Result<usize, Errno> {
        self.fuse(move |fuse| async move { Ok(get(&fuse, path, length).await?.len()) })
    }

    fn remove_object(&self, key: &str) {
        self.store.with_bucket("data", |bucket| bucket.remove(key)).unwrap();
    }
}

#[test]
fn a_removed_file_is_named_and_kept_until_it_is_stored_again() {
    let before = with_stored_file();
    let jindo = restored(&before);
    assert_eq!(jindo.crowd(), Err(Errno::ENOSPC));
    assert_eq!(jindo.observer.sizes().missing, 1);

    assert_eq!(jindo.type_in("free /weights").0, 255);
    assert!(jindo.type_in("ls /weights").1.contains("NOT_PERSISTED"));
    for line in ["checkConsistency /", "loadMetadata /"] {
        let (status, screen) = jindo.type_in(line);
        assert!(status == 0 && screen.contains("removed cached /weights"), "{line}: {screen}");
    }

    assert_eq!(jindo.type_in("persist /weights").0, 0);
    assert_eq!(jindo.object("d/weights", "weights"), Some((LENGTH as u64, true)));
    assert_eq!(jindo.type_in("checkConsistency /").1, "/ is consistent with the under storage system.");
    assert_eq!(jindo.type_in("free /weights").0, 0);
    assert_eq!(jindo.length_read("/weights", LENGTH), Ok(LENGTH));
}

#[test]
fn removing_a_missing_file_gives_its_space_back() {
    let before = with_stored_file();
    let jindo = restored(&before);
    assert!(jindo.type_in("checkConsistency /").1.contains("/weights"));

    assert_eq!(jindo.type_in("rm /weights").0, 0);
    assert_eq!(jindo.crowd(), Ok(()));
    assert_eq!(jindo.observer.sizes().missing, 0);
}

#[test]
fn blocks_that_were_read_from_the_store_are_kept_only_if_it_lacks_them() {
    let before = Jindo::writing(63, QUOTA, "CACHE_THROUGH");
    before.read_all();
    before.run_for(Duration::from_secs(10));
    assert_eq!(restored(&before).crowd(), Ok(()));

    let jindo = restored(&before);
    jindo.remove_object("d/a.bin");
    assert_eq!(jindo.crowd(), Err(Errno::ENOSPC));
    assert_eq!(jindo.length_read("/a.bin", 3_000_000), Ok(3_000_000));
}

#[test]
fn a_running_worker_evicts_nothing_between_a_backup_restore_and_the_comparison() {
    let mut jindo = with_stored_file();
    let backup = jindo.fuse(|fuse| async move { fuse.client().backup(fuse.client().deadline()).await.unwrap() });
    jindo.remove_object("d/weights");
    jindo.store.set_faults(S3Faults { errors: Ratio { num: 1, den: 1 }, ..S3Faults::default() });

    jindo.backup = Some("/root/jindofsx-meta/backup".into());
    jindo.restart_master(|jindo| {
        jindo.lab.disks.wipe(jindo.disk).unwrap();
        jindo.lab.disks.put_file(jindo.disk, "/backup", &backup).unwrap();
    });

    assert_eq!(jindo.crowd(), Err(Errno::ENOSPC));
    assert_eq!(jindo.length_read("/weights", LENGTH), Ok(LENGTH));
    assert_eq!(jindo.type_in("checkConsistency /").0, 255, "the store does not answer");
}

#[test]
fn a_listing_drops_a_file_that_another_program_has_removed() {
    let jindo = with_stored_file();
    jindo.remove_object("d/weights");
    assert!(jindo.type_in("checkConsistency /").1.contains("removed cached /weights"));

    assert!(jindo.type_in("loadMetadata /").1.starts_with("Dropped the cached version of /weights;"));
    assert_eq!(jindo.length_read("/weights", LENGTH), Err(Errno::ENOENT));
    assert_eq!(jindo.crowd(), Ok(()));
}

#[test]
fn only_a_repair_drops_a_file_that_a_restore_has_brought_back() {
    let before = with_stored_file();
    let jindo = restored(&before);
    assert!(jindo.type_in("loadMetadata -R /").1.contains("removed cached /weights"));

    let (status, screen) = jindo.type_in("checkConsistency -r /");
    assert!(status == 0 && screen.ends_with("/ is consistent with the under storage system."), "{screen}");
    assert_eq!(jindo.length_read("/weights", LENGTH), Err(Errno::ENOENT));
}

#[test]
fn removing_a_file_spares_the_version_that_the_store_has_got_since() {
    let jindo = with_stored_file();
    jindo.store.with_bucket("data", |bucket| {
        bucket.put("d/weights", THEIRS.into(), LATER);
    });

    assert_eq!(jindo.type_in("rm /weights").0, 0);
    assert_eq!(jindo.type_in("loadMetadata /").0, 0);
    assert_eq!(jindo.length_read("/weights", LENGTH), Ok(THEIRS.len()));
}

#[test]
fn a_file_without_blocks_is_named_and_cannot_be_stored() {
    let mut snapshot = with_stored_file().on_disks();
    snapshot.retain(|(path, _)| !path.starts_with("/dev/shm"));
    let jindo = Jindo::on(64, QUOTA, None, snapshot);

    assert!(jindo.type_in("checkConsistency /").1.contains("removed not cached /weights"));
    assert!(jindo.type_in("persist /weights").1.contains("the workers lack some of its blocks"));
}

#[test]
fn a_replaced_file_is_kept_until_the_user_takes_one_version_or_both() {
    let before = with_stored_file();
    let replaced_at = |mtime_s| {
        let jindo = restored(&before);
        jindo.store.with_bucket("data", |bucket| {
            bucket.put("d/weights", THEIRS.into(), mtime_s);
        });
        assert!(jindo.type_in("checkConsistency /").1.contains("replaced cached /weights"));
        assert_eq!(jindo.type_in("free /weights").0, 255);
        jindo
    };
    let conflict_copy = |jindo: &Jindo| jindo.keys().into_iter().find(|key| key.starts_with("d/weights.conflict-"));

    let taken = replaced_at(LATER);
    assert!(taken.type_in("loadMetadata /").1.starts_with("Dropped the cached version of /weights;"));
    assert_eq!((taken.length_read("/weights", LENGTH), conflict_copy(&taken)), (Ok(THEIRS.len()), None));

    let newer = replaced_at(LATER);
    assert_eq!(newer.type_in("persist /weights").0, 0);
    assert_eq!(newer.length_read("/weights", LENGTH), Ok(THEIRS.len()));
    assert_eq!(newer.object(&conflict_copy(&newer).unwrap(), "weights"), Some((LENGTH as u64, true)));

    let older = replaced_at(EARLIER);
    assert_eq!(older.type_in("persist /weights").0, 0);
    assert_eq!(older.object("d/weights", "weights"), Some((LENGTH as u64, true)));
    assert!(conflict_copy(&older).is_some());
}
