//! The shop in a storm, and the promises of its database under power losses.
#![allow(clippy::disallowed_methods, reason = "guests are ordinary programs")]

use std::time::Duration;

use stormglass_guest::{self as guest, Guest, Sim, seeds};

const SEC: Duration = Duration::from_secs(1);

/// Orders 40 items. Then each is charged at most once, and once if the shop confirmed it.
#[tokio::main]
async fn customer() -> Result<(), reqwest::Error> {
    let (client, mut confirmed) = (reqwest::Client::builder().timeout(5 * SEC).build()?, Vec::new());
    for item in 0..40 {
        let answer = client.post(format!("http://shop:8080/orders/{item}")).send().await;
        confirmed.push(answer.is_ok_and(|answer| answer.status().is_success()));
        tokio::time::sleep(SEC / 2).await;
    }
    tokio::time::sleep(10 * SEC).await;
    for (item, confirmed) in confirmed.into_iter().enumerate() {
        let charges = client.get(format!("http://bank:8080/charges/{item}")).send().await?.text().await?;
        assert!(charges == "1" || charges == "0" && !confirmed, "item {item} was charged {charges} times");
    }
    Ok(())
}

fn in_a_storm(sim: &Sim, shop: Guest) {
    Guest::new().args(["bank"]).server(sim, "bank", shop::main);
    shop.args(["http://bank:8080"]).server(sim, "shop", shop::main);
    sim.full_storm(20 * SEC);
    guest::background(sim, "customer", customer);
}

#[test]
fn nobody_pays_twice() {
    seeds(0..20).run(|sim| in_a_storm(sim, Guest::new()));
}

#[test]
fn a_new_key_for_each_attempt_is_caught() {
    seeds(0..100)
        .shrink_for(10 * SEC)
        .catch_failure("was charged", |sim| in_a_storm(sim, Guest::new().env("SHOP_BUG", "1")));
}

fn committed() -> i64 {
    guest::recall("committed").unwrap_or(0)
}

/// A writer that checks at each start that all its commits are there, and five power losses.
fn commits_survive(sim: &Sim, pragmas: &str) {
    Guest::new().args([pragmas]).server(sim, "db", || -> rusqlite::Result<()> {
        let (db, pragmas) = (rusqlite::Connection::open("data.db")?, std::env::args().nth(1).unwrap_or_default());
        db.execute_batch(&format!("{pragmas}; pragma wal_autocheckpoint = 8; create table if not exists log (x)"))?;
        assert_eq!(db.query_row("pragma integrity_check", [], |row| row.get::<_, String>(0))?, "ok");
        loop {
            let rows: i64 = db.query_row("select count(*) from log", [], |row| row.get(0))?;
            assert!(rows >= committed(), "committed rows are gone");
            db.execute("insert into log values (randomblob(700))", [])?;
            guest::remember("committed", &(rows + 1));
            std::thread::sleep(SEC / 500);
        }
    });
    let mut chance = sim.chance("when");
    for _ in 0..5 {
        sim.run_for(chance.duration(SEC / 100, SEC / 20));
        sim.power_loss("db").end();
    }
    let before = committed();
    sim.run_for(SEC / 20);
    assert!(before > 0 && committed() > before);
}

#[test]
fn sqlite_with_a_rollback_journal_keeps_its_commits() {
    seeds(0..20).run(|sim| commits_survive(sim, "pragma synchronous = extra"));
}

#[test]
fn sqlite_with_a_write_ahead_log_keeps_its_commits() {
    seeds(0..20).run(|sim| commits_survive(sim, "pragma synchronous = extra; pragma journal_mode = wal"));
}

#[test]
fn sqlite_without_syncs_is_caught() {
    seeds(0..20).catch_failure("committed rows are gone", |sim| commits_survive(sim, "pragma synchronous = off"));
}
