//! Seeds that share a boot.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::panic::{UnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use stormglass_guest::{self as guest, Seeds, Sim};

use crate::{SEC, on_threads};

fn seeds(count: u64) -> Seeds {
    guest::seeds(0..count).shrink_for(Duration::ZERO)
}

fn is_child() -> bool {
    std::env::var_os("STORMGLASS_ANSWER").is_some()
}

/// Asserts that a test fails with this text. A child process ends as it would without this function.
fn ends_saying(text: &str, test: impl FnOnce() + UnwindSafe) {
    if is_child() {
        return test();
    }

    let said = catch_unwind(test).unwrap_err().downcast::<String>().unwrap();
    assert!(said.contains(text), "{said}");
}

/// A real file, to which all processes of a test add lines.
fn real_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("boots-{name}"))
}

fn note(name: &str, line: &str) {
    let mut file = File::options().create(true).append(true).open(real_file(name)).unwrap();
    file.write_all(format!("{line}\n").as_bytes()).unwrap();
}

fn forget(name: &str) {
    if !is_child() {
        fs::write(real_file(name), "").unwrap();
    }
}

fn notes(name: &str) -> Vec<String> {
    fs::read_to_string(real_file(name)).unwrap().lines().map(String::from).collect()
}

/// Counts its connections in a mapped file, which a fork would share with the other copies.
#[expect(unsafe_code, reason = "std has no mappings")]
fn counts_in_mapping() {
    let file = File::options().read(true).write(true).create(true).truncate(false).open("/count").unwrap();
    file.set_len(1).unwrap();
    let protection = libc::PROT_READ | libc::PROT_WRITE;
    // SAFETY: the file has this byte, and the mapping stays.
    let count = unsafe {
        &mut *libc::mmap(std::ptr::null_mut(), 1, protection, libc::MAP_SHARED, file.as_raw_fd(), 0).cast::<u8>()
    };

    for stream in TcpListener::bind("0.0.0.0:7000").unwrap().incoming() {
        *count += 1;
        let _may_be_gone = stream.and_then(|mut stream| stream.write_all(&[*count]));
    }
}

fn next_count((): ()) -> u8 {
    let mut count = [0];
    TcpStream::connect("db:7000").unwrap().read_exact(&mut count).unwrap();
    count[0]
}

fn deploy(sim: &Sim) {
    guest::server(sim, "db", counts_in_mapping);
    sim.run_for(SEC);
    assert_eq!(guest::call(sim, next_count, ()), 1);
}

#[test]
fn each_seed_goes_on_from_the_end_of_the_boot() {
    let boot = |sim: &Sim| {
        note("count", "booted");
        deploy(sim);
    };

    forget("count");
    seeds(32).boot(boot).run(|sim| {
        assert_eq!(guest::call(sim, next_count, ()), 2);
        assert_eq!(guest::call_on(sim, "db", |()| fs::read("/count").unwrap(), ()), [2]);
    });

    // The check of determinism repeats a few seeds from their start.
    if !is_child() {
        assert!((2..8).contains(&notes("count").len()), "{} boots", notes("count").len());
    }
}

#[test]
fn the_seeds_of_one_boot_order_their_threads_differently() {
    let order_of_threads = |()| {
        let order = std::sync::Mutex::new(Vec::new());
        on_threads(4, |number| order.lock().unwrap().push(number));
        order.into_inner().unwrap()
    };

    forget("orders");
    seeds(16).boot(deploy).run(|sim| note("orders", &format!("{:?}", guest::call(sim, order_of_threads, ()))));

    if !is_child() {
        assert!(BTreeSet::from_iter(notes("orders")).len() > 1);
    }
}

#[test]
fn a_storm_after_a_boot_finds_a_lost_write() {
    seeds(16).boot(deploy).catch_failure("the count went back", |sim| {
        sim.storm_named(&["power_loss"], 5 * SEC);
        sim.run_for(7 * SEC);
        assert!(guest::call(sim, next_count, ()) > 1, "the count went back");
    });
}

#[test]
fn a_boot_that_fails_fails_the_test() {
    let boot = |sim: &Sim| {
        deploy(sim);
        panic!("the boot is broken");
    };
    seeds(4).boot(boot).catch_failure("the boot is broken", |_| {});
}

#[test]
fn a_boot_has_no_storm() {
    let boot = |sim: &Sim| {
        deploy(sim);
        sim.storm(SEC);
    };
    ends_saying("start it in `run`", || seeds(2).boot(boot).run(|sim| sim.run_for(SEC)));
}

#[test]
fn a_fresh_run_hides_no_failure_of_a_copy() {
    let fails_in_copies = |_: &Sim| assert!(std::env::var_os("STORMGLASS_BOOTS").is_none());
    ends_saying("but with a shared boot", || seeds(4).boot(deploy).run(fails_in_copies));
}

#[test]
fn a_fresh_run_hides_no_failure_of_a_shared_boot() {
    let fails_if_shared = |sim: &Sim| {
        deploy(sim);
        assert!(std::env::var_os("STORMGLASS_BOOTS").is_none());
    };
    ends_saying("but with a shared boot", || seeds(4).boot(fails_if_shared).run(|_| {}));
}

/// Two threads add to a counter, and release its lock between the read and the write.
fn loses_an_update_after_the_boot() {
    std::thread::sleep(2 * SEC);
    let total = std::sync::Mutex::new(0);

    for _round in 0..12 {
        on_threads(2, |_| {
            for _ in 0..2 {
                let before = *total.lock().unwrap();
                *total.lock().unwrap() = before + 1;
            }
        });
    }
    guest::remember("total", &total.into_inner().unwrap());
    std::thread::park();
}

/// Only a quarter of the boots would find the race if their seeds kept what the boot has drawn.
#[cfg_attr(feature = "all-tests", test)]
fn the_seeds_of_each_boot_draw_the_rare_behaviours_of_their_scheduler() {
    let boot = |sim: &Sim| {
        guest::remember("boot", &sim.chance("boot").bits());
        guest::server(sim, "db", loses_an_update_after_the_boot);
        sim.run_for(SEC);
    };

    forget("races");
    seeds(3 * 16).boot(boot).run(|sim| {
        sim.run_for(2 * SEC);
        if guest::recall::<u32>("total").unwrap() < 48 {
            note("races", &guest::recall::<u64>("boot").unwrap().to_string());
        }
    });

    if !is_child() {
        assert_eq!(BTreeSet::from_iter(notes("races")).len(), 3);
    }
}
