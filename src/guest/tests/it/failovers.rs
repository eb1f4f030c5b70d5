//! Written steps, roles, and the storms for replicas, on a small service with a leader.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread::{self, park, sleep};
use std::time::Duration;

use stormglass_guest::{self as guest, Seeds, Sim};

use crate::{MS, SEC, accept_and_close};

const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];

fn seeds(count: u64) -> Seeds {
    guest::seeds(0..count).shrink_for(Duration::ZERO)
}

fn dial(member: &str) -> io::Result<TcpStream> {
    use std::net::ToSocketAddrs;
    TcpStream::connect_timeout(&(member, 7000).to_socket_addrs()?.next().unwrap(), SEC / 2)
}

/// Answers each connection with the next number, which it keeps on its disk.
fn count() -> io::Result<()> {
    let mut last = fs::read("/last").map_or(0, |bytes| u32::from_be_bytes(bytes.try_into().unwrap()));

    for stream in TcpListener::bind("0.0.0.0:7000")?.incoming() {
        last += 1;
        fs::write("/next", last.to_be_bytes())?;
        File::open("/next")?.sync_all()?;
        fs::rename("/next", "/last")?;
        File::open("/")?.sync_all()?;

        let _may_be_gone = stream.and_then(|mut stream| stream.write_all(&last.to_be_bytes()));
    }
    Ok(())
}

fn next_number((): ()) -> u32 {
    let mut bytes = [0; 4];
    dial("n1").unwrap().read_exact(&mut bytes).unwrap();
    u32::from_be_bytes(bytes)
}

/// A member leads once it reaches no member with a lower name.
fn member() {
    let listener = TcpListener::bind("0.0.0.0:7000").unwrap();
    thread::spawn(move || accept_and_close(&listener));

    let own = std::env::var("HOSTNAME").unwrap();
    sleep(SEC / 2);
    while MEMBERS.iter().take_while(|other| **other != own).any(|other| dial(other).is_ok()) {
        sleep(200 * MS);
    }

    println!("{own} became leader");
    loop {
        park();
    }
}

#[test]
fn steps_hit_the_host_that_has_a_role() {
    seeds(3).run(|sim| {
        sim.role("leader", "became leader");
        for name in MEMBERS {
            guest::server(sim, name, member);
        }

        sim.steps("[moment: {says: became leader}, kill: leader]");
        assert_eq!(sim.holder("leader"), None);

        sim.steps("[wait: 3s, kill: leader, wait: 3s]");
        assert_eq!(sim.holder("leader").as_deref(), Some("n3"));
    });
}

#[test]
fn steps_restore_an_older_disk_and_an_empty_one() {
    seeds(3).run(|sim| {
        guest::server(sim, "n1", count);
        let number_after = |steps: &str| {
            sim.steps(steps);
            sim.run_for(SEC);
            guest::call(sim, next_number, ())
        };

        assert_eq!(number_after("[]"), 1);
        assert_eq!(number_after("[snapshot_volumes: {target: n1, name: nightly}]"), 2);
        assert_eq!(number_after("[new_address: {target: n1, for: 100ms}]"), 3);
        assert_eq!(number_after("[restore_volumes: {target: n1, name: nightly}]"), 2);
        assert_eq!(number_after("[restore_volumes: {target: n1, name: empty}]"), 1);
    });
}

#[test]
fn a_freeze_has_had_its_effect_if_a_kill_ends_the_process_that_it_holds() {
    seeds(2).run(|sim| {
        guest::server(sim, "n1", count);
        sim.run_for(SEC);
        guest::call(sim, next_number, ());

        sim.steps("[freeze: {target: n1, for: 5s}]");
        guest::call(sim, |()| drop(dial("n1")), ());
        sim.steps("[wait: 1s, kill: {target: n1, restart_after: 1s}, wait: 6s]");
    });
}

#[test]
fn steps_damage_the_files_of_a_guest() {
    seeds(3).run(|sim| {
        guest::server(sim, "n1", count);
        sim.run_for(SEC);
        guest::call(sim, next_number, ());
        let stored = || guest::call_on(sim, "n1", |()| fs::read("/last").unwrap(), ());

        sim.steps("[flip_bit: {target: n1, offset: -1, bit: 4}]");
        assert_eq!(stored(), [0, 0, 0, 17]);
        sim.steps("[truncate: {target: n1, file: /la*, offset: 3}]");
        assert_eq!(stored(), [0, 0, 0]);
    });
}

/// The plan of a test that must fail with this text. None in the child process of a seed.
fn plan_of_failure(expected: &str, test: impl Fn(&Sim) + Sync) -> Option<String> {
    let failures = tempfile::tempdir().unwrap();
    seeds(20).failures(failures.path()).catch_failure(expected, test);
    if std::env::var_os("STORMGLASS_ANSWER").is_some() {
        return None;
    }

    let of_test = failures.path().join("stormglass-guest").join(thread::current().name()?.replace("::", "."));
    let folder = fs::read_dir(of_test).unwrap().flatten().find(|entry| entry.path().is_dir()).unwrap();
    let plan = folder.path().join(folder.file_name()).with_extension("yaml");
    Some(fs::read_to_string(plan).unwrap())
}

#[test]
fn a_storm_aims_at_a_role() {
    let plan = plan_of_failure("the storm is over", |sim| {
        sim.role("leader", "became leader");
        for name in MEMBERS {
            guest::server(sim, name, member);
        }

        // A single storm may have too few faults for one of them to hit the role.
        for _ in 0..10 {
            sim.storm_named(&["kill"], 10 * SEC);
        }
        panic!("the storm is over");
    });

    let Some(plan) = plan else { return };
    assert!(plan.contains("target: leader"), "{plan}");
}

#[test]
fn the_steps_of_a_test_stay_out_of_its_plan() {
    let plan = plan_of_failure("starts: 3", |sim| {
        guest::server(sim, "n1", || {
            let starts = guest::recall("starts").unwrap_or(0) + 1;
            guest::remember("starts", &starts);
            assert!(starts < 3, "starts: {starts}");
            park();
        });

        sim.steps("[wait: 1s, power_loss: {target: n1, restart_after: 1s}, wait: 2s]");
        sim.storm_named(&["kill"], 5 * SEC);
        sim.run_for(6 * SEC);
    });

    let Some(plan) = plan else { return };
    assert!(plan.contains("- kill") && !plan.contains("power_loss"), "{plan}");
}

/// It takes a refusal for the death of its peer, which never dies here.
fn trusts_refusals() {
    let listener = TcpListener::bind("0.0.0.0:7000").unwrap();
    thread::spawn(move || accept_and_close(&listener));

    sleep(SEC);
    loop {
        for other in MEMBERS {
            let is_refused = dial(other).is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused);
            assert!(!is_refused, "a peer has refused");
        }
        sleep(SEC / 2);
    }
}

fn storm_on_links(sim: &Sim, kinds: &[&str]) {
    for name in MEMBERS {
        guest::server(sim, name, trusts_refusals);
    }
    sim.storm_named(kinds, 10 * SEC);
    sim.run_for(11 * SEC);
}

#[test]
fn some_partitions_refuse_unless_the_storm_resets_no_connection() {
    seeds(20).catch_failure("a peer has refused", |sim| storm_on_links(sim, &["partition", "reset_connections"]));
    seeds(10).run(|sim| storm_on_links(sim, &["partition"]));
}

/// It fails if its disk has less than it has once synced.
fn counts_seconds() -> io::Result<()> {
    let own = std::env::var("HOSTNAME").unwrap();
    let mut log = File::options().create(true).append(true).open("/log")?;
    File::open("/")?.sync_all()?;

    let length = log.metadata()?.len();
    let synced = guest::recall(&own).unwrap_or(0);
    assert!(length >= synced, "the disk is {}", if length == 0 { "empty" } else { "older" });

    loop {
        log.write_all(&[1])?;
        log.sync_all()?;
        guest::remember(&own, &log.metadata()?.len());
        sleep(SEC / 2);
    }
}

fn storm_of_kills(sim: &Sim, loses_disk: bool) {
    for name in MEMBERS {
        guest::server(sim, name, counts_seconds);
    }
    if loses_disk {
        sim.must_survive_disk_loss();
    }
    sim.storm_named(&["kill"], 10 * SEC);
    sim.run_for(11 * SEC);
}

#[test]
fn a_storm_takes_a_disk_only_if_the_test_says_so() {
    seeds(30).catch_failure("the disk is empty", |sim| storm_of_kills(sim, true));
    seeds(30).catch_failure("the disk is older", |sim| storm_of_kills(sim, true));
    seeds(10).run(|sim| storm_of_kills(sim, false));
}
