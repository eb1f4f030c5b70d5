//! What storms find, and the passes that they refuse.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::thread::{park, sleep};
use std::time::{Duration, SystemTime};

use stormglass_guest::lab::sim::Kind;
use stormglass_guest::{self as guest, Guest, Seeds, Sim};

use crate::{MS, SEC, fails_with};

fn seeds(count: u64) -> Seeds {
    guest::seeds(0..count).shrink_for(Duration::ZERO)
}

fn greet() -> io::Result<()> {
    TcpListener::bind("0.0.0.0:80")?.incoming().flatten().for_each(|mut peer| drop(peer.write_all(&[7; 4000])));
    Ok(())
}

fn greeting() -> io::Result<usize> {
    TcpStream::connect_timeout(&"10.0.0.2:80".parse().unwrap(), SEC / 2)?.read(&mut [0; 4000])
}

#[test]
fn a_client_that_starts_later_is_cut_off_too() {
    seeds(30).catch_failure("connection-timed-out", |sim| {
        guest::server(sim, "web", greet);
        guest::server(sim, "other", park);
        sim.run_for(SEC);
        sim.storm_of(&[Kind::Partition], 20 * SEC);
        guest::background(sim, "late", || (0..80).try_for_each(|_| greeting().map(|_| sleep(250 * MS))));
    });
}

/// Sends back what it gets, and keeps its connections open.
fn echo() -> io::Result<()> {
    for peer in TcpListener::bind("0.0.0.0:80")?.incoming().flatten() {
        std::thread::spawn(move || io::copy(&mut &peer, &mut &peer));
    }
    Ok(())
}

/// Uses one connection for 20 seconds. Returns whether it lasted.
fn ping((): ()) -> bool {
    let pings = || -> io::Result<()> {
        let mut stream = TcpStream::connect("web:80")?;
        for _ in 0..100 {
            stream.write_all(&[7])?;
            stream.read_exact(&mut [0])?;
            sleep(200 * MS);
        }
        Ok(())
    };
    pings().is_ok()
}

/// The servers do not talk to each other, and a test whose storms have no effect fails.
#[test]
fn link_faults_reach_a_call_among_several_servers() {
    let ping_in_storm = |sim: &Sim, kind| {
        guest::server(sim, "web", echo);
        guest::server(sim, "other", park);
        sim.run_for(SEC);
        sim.storm_of(&[kind], 20 * SEC);
        guest::call(sim, ping, ())
    };

    seeds(10).catch_failure("the connection broke", |sim| {
        assert!(ping_in_storm(sim, Kind::ResetConnections), "the connection broke")
    });
    for kind in [Kind::Partition, Kind::PartitionOneWay, Kind::SlowLink, Kind::LossyLink] {
        seeds(4).run(|sim| assert!(ping_in_storm(sim, kind)));
    }
}

#[test]
fn a_test_that_ends_before_its_storm_fails() {
    let result = std::panic::catch_unwind(|| {
        seeds(3).run(|sim| {
            guest::server(sim, "web", greet);
            sim.storm(3600 * SEC);
        });
    });
    // The child processes pass; their parent judges them all.
    if std::env::var_os("STORMGLASS_ANSWER").is_none() {
        let said = result.unwrap_err().downcast::<String>().unwrap();
        assert!(said.contains("faults had an effect; keep the test running"), "{said}");
    }
}

#[test]
fn each_catch_needs_a_failure_of_its_own() {
    let program = |has_bug: bool| assert!(!has_bug, "a planted bug");
    let catch = |has_bug| seeds(1).catch_failure("a planted bug", |sim| guest::call(sim, program, has_bug));

    catch(true);
    let second = std::panic::catch_unwind(|| catch(false));
    assert_eq!(second.is_err(), std::env::var_os("STORMGLASS_ANSWER").is_none());
}

#[test]
fn a_test_may_catch_the_failure_of_an_earlier_run() {
    let first = std::panic::catch_unwind(|| seeds(1).run(|sim| guest::call(sim, |bug: bool| assert!(!bug), true)));
    assert!(first.is_err());
    seeds(1).run(|sim| guest::call(sim, |bug: bool| assert!(!bug), false));
}

#[test]
fn the_longer_of_two_freezes_holds() {
    seeds(1).run(|sim| {
        guest::server(sim, "clock", || (0..99).for_each(|ticks| (guest::remember("ticks", &ticks), sleep(SEC)).1));
        sim.run_for(SEC / 2);
        sim.freeze("clock").lasts(10 * SEC);
        sim.freeze("clock").lasts(SEC);
        sim.run_for(9 * SEC);
        assert_eq!(guest::recall("ticks"), Some(0));
        sim.run_for(SEC + MS);
        assert_eq!(guest::recall("ticks"), Some(1));
    });
}

#[test]
fn one_read_may_get_part_of_a_message() {
    seeds(10).catch_failure("the read is short", |sim| {
        guest::server(sim, "web", greet);
        sim.run_for(SEC);
        assert_eq!(guest::call(sim, |()| greeting().unwrap(), ()), 4000, "the read is short");
    });
}

#[test]
fn a_lossy_link_repeats_datagrams() {
    seeds(3).catch_failure("a datagram came twice", |sim| {
        guest::server(sim, "sink", || {
            let (socket, mut seen, mut byte) = (UdpSocket::bind("0.0.0.0:9").unwrap(), Vec::new(), [0]);
            while socket.recv(&mut byte).is_ok() {
                assert!(!seen.contains(&byte), "a datagram came twice");
                seen.push(byte);
            }
        });
        sim.run_for(SEC);
        sim.lossy_link("test", "sink", 30);
        let send = |()| (0..100).for_each(|n| drop(UdpSocket::bind("0.0.0.0:0").unwrap().send_to(&[n], "sink:9")));
        guest::call(sim, send, ());
        sim.run_for(SEC);
    });
}

/// Rewrites a counter every four seconds: in place, or through a synced temporary file.
fn count() -> io::Result<()> {
    let mut count: u64 = fs::read_to_string("/count")?.parse().unwrap();
    loop {
        sleep(4 * SEC);
        count += 1;
        let path = if std::env::var_os("IN_PLACE").is_some() { "/count" } else { "/next" };
        let mut file = File::create(path)?;
        file.write_all(count.to_string().as_bytes())?;
        file.sync_all()?;
        fs::rename(path, "/count")?;
    }
}

fn counts_in(sim: &Sim, guest: Guest, storm: fn(&Sim, Duration)) {
    guest.file("/count", "0").server(sim, "db", count);
    storm(sim, 60 * SEC);
    sim.run_for(62 * SEC);
}

#[test]
fn a_kill_falls_between_a_truncation_and_a_write() {
    let kills = |sim: &Sim, lasts| sim.storm_of(&[Kind::Kill], lasts);
    // With shrinking, so that a plan with such a fault is read back and fails again.
    guest::seeds(0..100)
        .catch_failure("ParseIntError { kind: Empty }", |sim| counts_in(sim, Guest::new().env("IN_PLACE", "1"), kills));
}

#[test]
fn a_correct_program_may_exit_on_a_disk_error() {
    seeds(60).run(|sim| counts_in(sim, Guest::new(), Sim::full_storm));
}

const CRASHES: [&str; 3] = ["kill", "power_loss", "terminate"];

#[test]
fn a_disk_error_excuses_no_other_assertion() {
    seeds(60).catch_failure("the write was ignored", |sim| {
        guest::server(sim, "db", || {
            loop {
                let _ignored = fs::write("/value", "new");
                assert_ne!(fs::read("/value").ok(), Some(Vec::new()), "the write was ignored");
                sleep(100 * MS);
            }
        });
        sim.full_storm_without(&CRASHES, 20 * SEC);
        sim.run_for(20 * SEC);
    });
}

#[test]
fn a_sync_that_is_retried_has_lost_its_data() {
    seeds(200).catch_failure("the log has a hole", |sim| {
        guest::server(sim, "db", || -> io::Result<()> {
            let mut log = File::options().create(true).append(true).open("/log")?;
            assert!(!fs::read("/log")?.contains(&0), "the log has a hole");
            loop {
                log.write_all(&[7; 2048])?;
                log.sync_all().or_else(|_| log.sync_all())?;
                sleep(100 * MS);
            }
        });
        sim.full_storm_without(&["power_loss"], 10 * SEC);
        sim.run_for(12 * SEC);
    });
}

/// Writes until it gets an error.
fn until_the_disk_fails() {
    while fs::write("/value", [7; 20_000]).is_ok() {
        sleep(100 * MS);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_disk_error_excuses_no_exit_long_after_it() {
    seeds(30).catch_failure("a-write-is-missing", |sim| {
        guest::server(sim, "db", || (until_the_disk_fails(), sleep(30 * SEC), Err::<(), _>("a write is missing")).2);
        sim.full_storm_without(&CRASHES, 10 * SEC);
        sim.run_for(50 * SEC);
    });
}

#[cfg_attr(feature = "all-tests", test)]
fn a_disk_error_excuses_no_client() {
    seeds(30).catch_failure("os-code-kind-inputoutputerror", |sim| {
        guest::server(sim, "db", until_the_disk_fails);
        guest::background(sim, "db", || (0..100).try_for_each(|_| fs::write("/check", "x").map(|()| sleep(100 * MS))));
        sim.full_storm_without(&CRASHES, 10 * SEC);
    });
}

#[test]
fn a_disk_error_excuses_no_panic_of_a_client() {
    seeds(30).catch_failure("kind: InputOutputError", |sim| {
        guest::server(sim, "db", park);
        sim.client("db", async {
            for _ in 0..100 {
                guest::lab::fs::write("/check", "x").await.unwrap();
                guest::lab::time::sleep(100 * MS).await;
            }
        });
        sim.full_storm_without(&CRASHES, 10 * SEC);
    });
}

#[test]
fn an_exit_without_a_disk_error_fails() {
    fails_with(&["exit status 3"], |sim| {
        guest::server(sim, "db", || (sleep(19 * SEC), std::process::ExitCode::from(3)).1);
        sim.full_storm_without(&CRASHES, 10 * SEC);
        sim.run_for(60 * SEC);
    });
}

#[test]
fn the_wall_clock_steps_back() {
    seeds(30).catch_failure("SystemTimeError", |sim| {
        guest::server(sim, "db", || {
            loop {
                let before = SystemTime::now();
                sleep(100 * MS);
                before.elapsed().unwrap();
            }
        });
        sim.full_storm(20 * SEC);
        sim.run_for(20 * SEC);
    });
}

#[test]
fn an_unknown_kind_is_named() {
    fails_with(&["a storm has no fault `clock`; it has: kill,"], |sim| sim.full_storm_without(&["clock"], SEC));
}

/// Uses its disk, its resolver, new connections and an old one, and survives their errors.
fn busy(peer: &str) {
    let listener = TcpListener::bind("0.0.0.0:80").unwrap();
    let drain = |mut stream: TcpStream| drop(std::thread::spawn(move || io::copy(&mut stream, &mut io::sink())));
    std::thread::spawn(move || listener.incoming().flatten().for_each(drain));
    let mut _kept = None;
    loop {
        let _ = File::options()
            .append(true)
            .create(true)
            .open("/file")
            .and_then(|mut file| file.write_all(&[0; 2000]))
            .and_then(|()| File::open("/file")?.sync_all())
            .and_then(|()| fs::read("/file"));
        _kept = TcpStream::connect((peer, 80)).ok();
        sleep(100 * MS);
    }
}

/// A test whose storms have no effect fails.
#[cfg_attr(feature = "all-tests", test)]
fn every_fault_of_the_registry_has_an_effect() {
    for kind in stormglass_guest::lab::harness::inject::kinds::REGISTRY {
        seeds(2).run(|sim| {
            guest::server(sim, "a", || busy("b"));
            guest::server(sim, "b", || busy("a"));
            sim.run_for(SEC);

            // A sparse storm may have one fault, whose drawn keys let it do nothing.
            for _ in 0..4 {
                sim.storm_named(&[kind.name], 10 * SEC);
            }
            sim.run_for(11 * SEC);
        });
    }
}

#[test]
fn a_timeout_names_the_faults_in_force() {
    fails_with(&["fault in force: disk_stall test"], |sim| {
        sim.run_for(SEC);
        guest::call(sim, |()| (), ());
        sim.disk_stall("test");
        guest::call(sim, |()| fs::write("/file", "x").unwrap(), ());
    });
}
