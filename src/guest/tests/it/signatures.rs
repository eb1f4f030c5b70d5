//! Different bugs get different failure signatures, and one bug gets the same on every host and seed.

use std::collections::BTreeSet;
use std::hint::black_box;
use std::process::Command;

use stormglass_guest::lab::time::sleep;
use stormglass_guest::{self as guest, Sim, seeds};

use crate::SEC;

type Bug = fn(&Sim, &'static str);

/// Runs each bug on two hosts and seeds. Its signature must begin with the given text.
fn told_apart(bugs: &[(&str, Bug)]) {
    if let Ok(case) = std::env::var("SIGNATURE_CASE") {
        let case: usize = case.parse().unwrap();
        return seeds(0..1).run(|sim| bugs[case / 2].1(sim, ["east", "west"][case % 2]));
    }
    let signature = |case: usize| {
        let output = Command::new(std::env::current_exe().unwrap())
            .args([std::thread::current().name().unwrap(), "--exact", "--nocapture"])
            .envs(["SIGNATURE_CASE", "STORMGLASS_SEED", "STORMGLASS_ANSWER"].map(|name| (name, case.to_string())))
            .output()
            .unwrap();
        let answer = String::from_utf8_lossy(&output.stdout);
        let (_, rest) = answer.split_once("\"signature\":\"").unwrap_or_else(|| panic!("{output:?}"));
        rest.split('"').next().unwrap().to_owned()
    };
    let found: Vec<_> = (0..bugs.len()).map(|bug| [signature(2 * bug), signature(2 * bug + 1)]).collect();
    assert!(found.iter().zip(bugs).all(|([a, b], (start, _))| a == b && a.starts_with(start)), "{found:#?}");
    assert_eq!(BTreeSet::from_iter(&found).len(), bugs.len(), "{found:#?}");
}

#[test]
fn panics_differ_by_location() {
    let unwrap = "called-on-a-value-signatures-rs-";
    told_apart(&[
        (unwrap, |sim, host| guest::call_on(sim, host, |()| black_box(None).unwrap(), ())),
        (unwrap, |sim, host| guest::call_on(sim, host, |()| black_box(None).unwrap(), ())),
        (unwrap, |sim, host| sim.run_on(host, async { black_box(None).unwrap() })),
        (unwrap, |_, _| black_box(None).unwrap()),
        ("is-behind-signatures-rs-", |sim, host| {
            guest::call_on(sim, host, |host: String| panic!("{host} is behind"), host.into())
        }),
    ]);
}

#[test]
fn a_tolerated_panic_is_no_part_of_a_signature() {
    told_apart(&[("log-is-torn", |sim, host| {
        sim.host("flaky", move || async move { assert_eq!(host, "east") });
        sim.may_crash("flaky");
        sim.run_for(SEC);
        sim.client(host, async { Err::<(), _>("log is torn") });
    })]);
}

#[test]
fn checks_and_exits_differ_by_their_error() {
    told_apart(&[
        ("exit-status-1-log-is-torn", |sim, host| guest::background(sim, host, || Err::<(), _>("log is torn"))),
        ("exit-status-1-os-code-kind-notfound", |sim, host| {
            guest::background(sim, host, || std::fs::remove_file("/x"))
        }),
        ("exit-status-1-fatal-no-header", |sim, host| {
            guest::background(sim, host, || {
                eprintln!("fatal: no header");
                std::process::ExitCode::FAILURE
            })
        }),
        ("exit-status-7", |sim, host| guest::call_on(sim, host, |()| std::process::exit(7), ())),
        ("assertion-failed-stale-signatures-rs-", |_, _| guest::lab::always!(black_box(false), "stale")),
        ("the-last", |sim, host| sim.client(host, async { Err::<(), _>("the last scan of the table has a gap") })),
        ("the-last", |sim, host| sim.client(host, async { Err::<(), _>("the last scan of the table has a cycle") })),
    ]);
}

#[test]
fn hangs_differ_by_what_is_stuck() {
    fn accept() {
        std::net::TcpListener::bind("0.0.0.0:1").unwrap().accept().unwrap();
    }
    async fn tick() {
        loop {
            sleep(60 * SEC).await;
        }
    }
    told_apart(&[
        ("deadlock-on-a-lock", |sim, host| guest::call_on(sim, host, |()| std::thread::park(), ())),
        ("deadlock-on-", |sim, host| guest::call_on(sim, host, |()| accept(), ())),
        ("deadlock-on-", |sim, host| {
            guest::server(sim, host, std::thread::park);
            guest::call(sim, |()| accept(), ());
        }),
        ("timeout", |sim, host| sim.run_on(host, tick())),
        ("timeout-on-a-lock", |sim, host| {
            sim.host("clock", tick);
            guest::call_on(sim, host, |()| std::thread::park(), ());
        }),
    ]);
}

#[test]
fn the_exit_of_a_server_comes_before_a_later_panic_of_its_client() {
    crate::fails_with(&["`db` ended at", "exit status 1"], |sim| {
        guest::server(sim, "db", || {
            std::thread::sleep(SEC);
            std::process::ExitCode::FAILURE
        });
        let gives_up = |()| {
            std::thread::sleep(60 * SEC);
            assert!(black_box(false), "no answer");
        };
        guest::call(sim, gives_up, ());
    });
}
