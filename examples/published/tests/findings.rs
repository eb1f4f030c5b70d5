//! The findings of README.md. Each test passes if a seed fails in the way that it names; `--nocapture` shows that seed.

use std::fs::File;
use std::mem::forget;
use std::time::Duration;

use stormglass_guest::{self as guest, FileSystemKind, Sim, seeds};

const SEC: Duration = Duration::from_secs(1);

/// Keeps a store open for good.
fn hold<S>(_store: S) {
    std::thread::park();
}

/// Kills a store in its first two milliseconds. Its second start must open it.
fn kill_during_creation(sim: &Sim, open: fn()) {
    guest::server(sim, "db", open);
    sim.run_for(sim.chance("when").duration(Duration::ZERO, SEC / 500));
    sim.kill("db").end();
    sim.run_for(SEC);
}

/// Writes, loses power, and reads. Both functions forget their store, so that it has no clean shutdown.
fn across_a_power_loss(sim: &Sim, write: fn(()), read: fn(())) {
    sim.filesystem(FileSystemKind::Ext4);
    guest::server(sim, "db", std::thread::park);
    guest::call_on(sim, "db", write, ());
    sim.power_loss("db").end();
    guest::call_on(sim, "db", read, ());
}

/// The caller's part: the names of new files are durable.
fn sync(paths: &[&str]) {
    paths.iter().for_each(|path| File::open(path).unwrap().sync_all().unwrap());
}

fn fjall() -> fjall::Database {
    fjall::Database::builder("/db").worker_threads(1).open().unwrap()
}

#[test]
fn fjall_does_not_open_after_a_kill_during_creation() {
    seeds(0..50).catch_failure("kind: AlreadyExists", |sim| kill_during_creation(sim, || hold(fjall())));
}

#[test]
fn redb_does_not_open_after_a_kill_during_creation() {
    seeds(0..50).catch_failure("magic number mismatch", |sim| {
        kill_during_creation(sim, || hold(redb::Database::create("/db").unwrap()))
    });
}

#[test]
fn fjall_does_not_open_with_a_torn_journal() {
    fn write((): ()) {
        let db = fjall();
        let items = db.keyspace("items", Default::default).unwrap();
        items.insert("old", "persisted").unwrap();
        db.persist(fjall::PersistMode::SyncAll).unwrap();
        sync(&["/"]);
        items.insert("new", (0..3000u32).map(|at| (at % 251) as u8).collect::<Vec<u8>>()).unwrap();
        forget(items);
        forget(db);
    }
    seeds(0..50).catch_failure("JournalRecovery(ChecksumMismatch)", |sim| {
        across_a_power_loss(sim, write, |()| forget(fjall()))
    });
}

#[test]
fn sled_loses_a_flushed_write() {
    fn write((): ()) {
        let db = sled::open("/db").unwrap();
        sync(&["/db/conf", "/db/db", "/db", "/"]);
        db.insert("key", "value").unwrap();
        db.flush().unwrap();
        forget(db);
    }
    fn read((): ()) {
        let db = sled::open("/db").unwrap();
        assert!(db.contains_key("key").unwrap(), "the write is lost");
        forget(db);
    }
    seeds(0..50).catch_failure("the write is lost", |sim| across_a_power_loss(sim, write, read));
}

#[test]
fn jammdb_loses_an_earlier_commit() {
    fn put(key: &'static str) {
        let db = jammdb::DB::open("/db").unwrap();
        let change = db.tx(true).unwrap();
        change.get_or_create_bucket("items").unwrap().put(key, "value").unwrap();
        change.commit().unwrap();
    }
    seeds(0..100).catch_failure("BucketMissing", |sim| {
        sim.filesystem(FileSystemKind::Ext4);
        guest::server(sim, "db", || {
            if !std::fs::exists("/db").unwrap() {
                let start = std::time::Instant::now();
                put("first");
                sync(&["/"]);
                std::thread::sleep(SEC - start.elapsed());
                put("second");
            }
            std::thread::park();
        });
        // Within the second commit.
        sim.run_for(SEC + SEC / 5000);
        sim.power_loss("db").end();
        guest::call_on(
            sim,
            "db",
            |()| {
                let db = jammdb::DB::open("/db").unwrap();
                assert!(
                    db.tx(false).unwrap().get_bucket("items").unwrap().get("first").is_some(),
                    "the commit is lost"
                );
            },
            (),
        );
    });
}
