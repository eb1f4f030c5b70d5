//! A storm with no hand-timed fault finds a bug that redb has since fixed (its pull request 1276): after a power loss in a commit that
//! grows the file, the database does not open.

use std::fs::{self, File};
use std::time::Duration;

use stormglass_guest::{self as guest, Sim, seeds};

/// A server with a spool that fills and is emptied, so that its file often grows. It checks that its commits are there.
macro_rules! writer {
    ($redb:ident) => {
        || -> Result<(), Box<dyn std::error::Error>> {
            use $redb::{Database, ReadableTable, TableDefinition};
            // A database that was never finished is no loss.
            if !fs::exists("/db")? {
                let _ = fs::remove_file("/new");
                drop(Database::create("/new")?);
                fs::rename("/new", "/db")?;
            }
            File::open("/")?.sync_all()?;
            let db = Database::open("/db")?;
            loop {
                let change = db.begin_write()?;
                let mut spool = change.open_table(TableDefinition::<u64, &[u8]>::new("spool"))?;
                let last = spool.last()?.map_or(0, |(key, _)| key.value());
                assert!(last >= guest::recall("last").unwrap_or(0), "a commit is lost");
                if last % 8 == 0 {
                    spool.retain(|_, _| false)?;
                }
                spool.insert(last + 1, &vec![7; if last % 8 < 4 { 100 } else { 200_000 }][..])?;
                drop(spool);
                change.commit()?;
                guest::remember("last", &(last + 1));
                std::thread::sleep(Duration::from_millis(250));
            }
        }
    };
}

fn in_a_storm(sim: &Sim, main: fn() -> Result<(), Box<dyn std::error::Error>>) {
    guest::server(sim, "db", main);
    sim.full_storm(Duration::from_secs(10));
    sim.run_for(Duration::from_secs(12));
}

#[test]
fn redb_3_1_3_does_not_open() {
    seeds(0..300).shrink_for(Duration::from_secs(10)).catch_failure(
        "storage.raw_file_len()? >= header.layout().len()",
        |sim| {
            sim.filesystem(guest::FileSystemKind::Ext4);
            in_a_storm(sim, writer!(redb_3));
        },
    );
}

#[test]
fn redb_4_2_0_keeps_its_commits() {
    seeds(0..300).run(|sim| in_a_storm(sim, writer!(redb_4)));
}
