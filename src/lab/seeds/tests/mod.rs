//! The whole way of a user's test: a small service, faults, seeds in processes of their own.

mod escapes;
mod like_tokio;
mod ported;
mod regressions;
mod sites;
mod storms;
mod tools;

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use super::{Failed, seeds};
use crate::base::HostId;
use crate::names::fs::{File, OpenOptions, read_to_string};
use crate::names::io::{AsyncReadExt, AsyncWriteExt};
use crate::names::net::{TcpListener, TcpStream};
use crate::names::time::sleep;
use crate::sim::Sim;

const SEC: Duration = Duration::from_secs(1);

/// Keeps the numbers that it is sent. `synced` says whether before the answer.
async fn keep(synced: bool) -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    let mut file = OpenOptions::new().create(true).append(true).open("numbers").await?;
    File::open("/").await?.sync_all().await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let number = stream.read_u8().await?;
        file.write_all(format!("{number}\n").as_bytes()).await?;
        file.flush().await?;
        if synced {
            file.sync_data().await?;
        }
        stream.write_u8(number).await?;
    }
}

async fn send(number: u8) -> io::Result<u8> {
    let mut stream = TcpStream::connect("db:7000").await?;
    stream.write_u8(number).await?;
    stream.read_u8().await
}

fn power_goes(sim: &Sim, synced: bool) -> io::Result<()> {
    sim.host("db", move || keep(synced));
    sim.run_for(SEC);
    for number in 0..5 {
        sim.run(send(number))?;
    }
    sim.power_loss("db").lasts(SEC);
    sim.run_for(2 * SEC);
    let kept = sim.run_on("db", read_to_string("/numbers"))?;
    assert_eq!(kept, "0\n1\n2\n3\n4\n", "a number that was answered for is gone");
    Ok(())
}

#[test]
fn what_is_synced_survives() {
    seeds(0..20).run(|sim| power_goes(sim, true));
}

#[test]
fn what_is_not_synced_is_lost_in_some_seed() {
    seeds(0..20).catch_failure("a number that was answered for is gone", |sim| power_goes(sim, false));
}

/// What a test says that fails on purpose.
fn said(test: impl Fn(&Sim) + Sync) -> Option<String> {
    Some(seeds(3..9).carry_out(&test, None)?.unwrap_err().said().to_owned())
}

#[test]
fn a_failure_tells_seed_command_and_log() {
    let Some(said) = said(|sim| {
        sim.host("db", || keep(true));
        sim.partition("db", "db").lasts(SEC);
        sim.run_for(SEC);
        sim.run(async { panic!("on purpose") })
    }) else {
        return;
    };
    for part in [
        " fails:",
        "starts db",
        "fault partition db db",
        "on purpose",
        "`test` panicked",
        "STORMGLASS_SEED=3 cargo test seeds::tests::a_failure_tells_seed_command_and_log ",
        " -- --exact --include-ignored\n",
    ] {
        assert!(said.contains(part), "`{part}` is missing in:\n{said}");
    }
}

#[test]
fn a_run_that_differs_is_found_with_its_first_difference() {
    let Some(said) = said(|sim| {
        let chance = std::process::id();
        sim.run(async move { sleep(Duration::from_nanos(chance.into())).await });
    }) else {
        return;
    };
    assert!(said.contains("seed 3 is nondeterministic") && said.contains("first difference at event"), "{said}");
}

#[test]
fn a_planted_bug_is_no_excuse_for_a_mistake_in_the_test() {
    let Some(result) = seeds(0..1).carry_out(&|sim: &Sim| sim.kill("bd").end(), Some("")) else { return };
    let failed = result.unwrap_err();
    assert!(matches!(&failed, Failed::Void(said) if said.contains("there is no host `bd`")), "{failed:?}");
    let none = seeds(5..5).carry_out(&|_: &Sim| {}, Some("")).unwrap().unwrap_err();
    assert!(matches!(&none, Failed::Void(said) if said == "there is no seed in 5..5"), "{none:?}");
}

#[test]
fn faults_that_overlap_leave_nothing_behind() {
    seeds(0..3).run(|sim| {
        sim.host("a", || async { crate::names::signal::ctrl_c().await });
        sim.host("b", std::future::pending::<()>);
        let (a, b) = (sim.run_on("a", async { crate::rt::time::wall() }), sim.now());
        let world = &sim.lab().world;
        assert_eq!((world.host_name(HostId(1)), world.host_name(HostId(2))), ("a".into(), "b".into()));
        let links = || world.link(HostId(1), HostId(2));
        let before = links();
        sim.slow_link("a", "b", SEC).lasts(2 * SEC);
        sim.lossy_link("a", "b", 50).lasts(3 * SEC);
        assert_ne!(links(), before);
        sim.wrong_clock("a", 10).lasts(2 * SEC);
        sim.wrong_clock("a", 20).lasts(3 * SEC);
        assert!(sim.run_on("a", TcpStream::connect("b:1")).is_err());
        sim.run_for(3 * SEC);
        sim.power_loss("a").lasts(3 * SEC);
        sim.power_loss("b").lasts(3 * SEC);
        sim.run_for(3 * SEC);
        assert_eq!(links(), before);
        sim.run_on("b", async {}); // It has its power back.
        let wall = sim.run_on("a", async { crate::rt::time::wall() });
        assert_eq!((wall - a).as_secs(), (sim.now() - b).as_secs());
    });
}

#[test]
fn a_host_comes_back_at_the_end_of_the_last_fault_that_keeps_it_down() {
    seeds(0..3).run(|sim| {
        ["a", "b", "c"].iter().for_each(|name| sim.host(name, std::future::pending::<()>));
        sim.power_loss("a").lasts(3 * SEC);
        sim.kill("b").lasts(3 * SEC);
        sim.terminate("c").lasts(3 * SEC);
        sim.kill("a").lasts(SEC);
        sim.power_loss("b").lasts(SEC);
        sim.kill("c").lasts(SEC);
        let runs = || ["a", "b", "c"].map(|name| sim.running(name).is_some());
        sim.run_for(2 * SEC);
        assert_eq!(runs(), [false; 3]);
        sim.run_on("b", async {}); // It has its power back.
        sim.run_for(2 * SEC);
        assert_eq!(runs(), [true; 3]);
    });
}

#[test]
fn who_does_not_listen_is_ended_at_once() {
    seeds(0..3).run(|sim| {
        sim.host("deaf", || async { crate::names::signal::ctrl_c().await });
        sim.host("polite", || async {
            crate::rt::signal::terminated().await?;
            sleep(SEC).await;
            io::Result::Ok(())
        });
        sim.run_for(SEC);
        sim.terminate("deaf");
        sim.terminate("polite");
        let runs = |name| sim.running(name).is_some();
        assert_eq!((runs("deaf"), runs("polite")), (false, true));
        sim.run_for(2 * SEC);
        assert!(!runs("polite"));
    });
}

#[test]
fn clients_are_hit_too() {
    seeds(0..3).run(|sim| {
        let alive = std::rc::Rc::new(std::cell::Cell::new(0));
        for name in ["a", "b", "c"] {
            let alive = alive.clone();
            sim.client(name, async move {
                loop {
                    sleep(SEC).await;
                    alive.set(alive.get() + 1);
                }
            });
        }
        sim.run_for(SEC * 3 / 2);
        sim.kill("a");
        sim.power_loss("b");
        let frozen = sim.freeze("c");
        sim.run_for(3 * SEC);
        assert_eq!(alive.get(), 3);
        frozen.end();
        sim.run_for(SEC);
        assert!(alive.get() > 3);
        sim.kill("c");
    });
}

#[test]
fn an_error_of_a_client_fails_the_test() {
    let Some(said) = said(|sim| sim.client("c", async { Err::<(), _>("no answer") })) else { return };
    assert!(said.contains("`c` ended at 0.000000 with an error: no answer"), "{said}");
}

#[test]
fn a_program_that_may_crash_comes_back() {
    seeds(0..3).run(|sim| {
        let starts = Rc::new(Cell::new(0));
        let counted = starts.clone();
        sim.host("db", move || {
            counted.set(counted.get() + 1);
            async {
                sleep(SEC).await;
                Err::<(), _>("no more")
            }
        });
        sim.may_crash("db");
        sim.run_for(10 * SEC);

        assert!(starts.get() >= 3, "it has started {} times", starts.get());
    });
}

fn fails_in_two_ways(sim: &Sim) {
    assert!(sim.chance("way").below(4) == 0, "the common failure");
    panic!("the rare failure");
}

#[test]
fn the_search_for_an_expected_failure_goes_on_after_another_one() {
    seeds(0..40).shrink_for(Duration::ZERO).catch_failure("the rare failure", fails_in_two_ways);
}

#[test]
fn another_failure_is_not_the_expected_one() {
    let Some(result) = seeds(0..8).carry_out(&fails_in_two_ways, Some("a third failure")) else { return };
    assert!(matches!(&result, Err(Failed::Unexpected(others)) if others.contains("the common failure")), "{result:?}");
}

#[test]
fn a_deadlock_is_told_at_once() {
    let Some(said) = said(|sim| sim.run(std::future::pending())) else { return };
    assert!(said.contains("`test` does not end: deadlock, no event is scheduled"), "{said}");
}

/// The client sends ten numbers, each until it is answered.
fn numbers_under_a_storm(sim: &Sim, synced: bool) -> io::Result<()> {
    sim.host("db", move || keep(synced));
    sim.may_crash("db");
    sim.run_for(SEC);

    let client = sim.start_client("client", async {
        for number in 0..10 {
            while !matches!(crate::names::time::timeout(SEC, send(number)).await, Ok(Ok(_))) {
                sleep(SEC / 10).await;
            }
            sleep(SEC / 10).await;
        }
    });
    sim.storm_named(&["kill", "power_loss"], 4 * SEC);
    sim.run_for(5 * SEC);
    sim.wait(client);

    let kept = sim.run_on("db", read_to_string("/numbers"))?;
    assert!((0..10).all(|number| kept.contains(&number.to_string())), "a number that was answered for is gone");
    Ok(())
}

#[test]
fn an_enumeration_passes_a_server_that_syncs() {
    seeds(0..1).enumerate().run(|sim| numbers_under_a_storm(sim, true));
}

#[test]
fn an_enumeration_of_one_seed_finds_a_missing_sync() {
    seeds(0..1)
        .enumerate()
        .catch_failure("a number that was answered for is gone", |sim| numbers_under_a_storm(sim, false));
}

#[test]
fn an_enumeration_without_a_storm_shows_nothing() {
    let Some(result) = seeds(0..1).enumerate().carry_out(&|sim: &Sim| power_goes(sim, true), None) else { return };
    assert!(result.unwrap_err().said().contains("the enumeration found no site"));
}
