//! The kinds of fault that a test adds to its storms.

use std::io;

use super::super::seeds;
use super::{SEC, said};
use crate::names::net::lookup_host;
use crate::names::time::sleep;
use crate::sim::Sim;

/// Resolves its own name again and again, which only the fault `dns` can disturb.
async fn resolve() -> io::Result<()> {
    loop {
        assert!(lookup_host("db:7000").await.is_ok(), "a lookup failed");
        sleep(SEC / 10).await;
    }
}

fn resolve_in_a_storm(sim: &Sim) {
    sim.host("db", resolve);
    sim.full_storm(20 * SEC);
    sim.run_for(21 * SEC);
}

#[test]
fn a_full_storm_draws_an_added_kind() {
    seeds(0..40).catch_failure("a lookup failed", |sim| {
        sim.add_to_storms(&["dns"]);
        resolve_in_a_storm(sim);
    });
}

#[test]
fn a_full_storm_does_not_draw_that_kind_by_itself() {
    seeds(0..40).run(resolve_in_a_storm);
}

#[test]
fn an_unknown_kind_cannot_be_added() {
    let Some(said) = said(|sim| sim.add_to_storms(&["dsn"])) else { return };
    assert!(said.contains("a storm has no fault `dsn`"), "{said}");
}
