//! What a process starts with, its threads, and how it ends.
#![expect(unsafe_code, reason = "some of these programs use glibc and the processor directly")]
#![expect(clippy::disallowed_types, reason = "the order of a hash set is to follow from the seed")]

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::{Duration, Instant};

use stormglass_guest::{self as guest, Exit, Guest, seeds};

use crate::{MS, SEC};

#[test]
fn a_process_has_its_arguments_environment_and_files() {
    seeds(0..2).run(|sim| {
        let guest = Guest::new()
            .args(["--port", "7 0"])
            .env("MODE", "a=b")
            .file("/etc/app/x.toml", "x = 1")
            .current_dir("/etc/app")
            .cpus(3);
        let seen = guest.call_on(
            sim,
            "web",
            |()| {
                // SAFETY: the process has one thread.
                unsafe { std::env::set_var("LATER", "1") };
                let variables: Vec<String> = std::env::vars().map(|(name, value)| format!("{name}={value}")).collect();
                let (args, cpus) =
                    (std::env::args().collect::<Vec<_>>(), std::thread::available_parallelism().unwrap());
                format!("{args:?} {variables:?} {} {cpus}", std::fs::read_to_string("x.toml").unwrap())
            },
            (),
        );
        let variables = r#""HOME=/root", "HOSTNAME=web", "MODE=a=b", "OPENSSL_ia32cap=~0x4000000000000000:~0x40000""#;
        assert_eq!(seen, format!(r#"["web", "--port", "7 0"] [{variables}, "LATER=1"] x = 1 3"#));
        assert!(std::env::var("LATER").is_err() && guest::call(sim, |()| std::env::var("LATER").is_err(), ()));
    });
}

#[test]
fn each_start_has_fresh_statics_and_runs_the_constructors() {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    extern "C" fn construct() {
        COUNT.fetch_add(10, SeqCst);
    }
    #[used]
    #[unsafe(link_section = ".init_array")]
    static CONSTRUCTOR: extern "C" fn() = construct;
    seeds(0..2).run(|sim| {
        COUNT.fetch_add(100, SeqCst);
        guest::server(sim, "db", || {
            print!("{} ", COUNT.fetch_add(1, SeqCst));
            eprintln!("started");
            println!();
            std::thread::park();
        });
        sim.run_for(SEC);
        sim.power_loss("db").end();
        sim.run_for(SEC);
        assert_eq!((guest::output(sim, "db").as_str(), COUNT.load(SeqCst)), ("started\n10 \nstarted\n10 \n", 110));
    });
}

#[test]
fn exit_codes_and_signals_reach_the_test() {
    fn recurse(depth: u64) -> u64 {
        if depth == u64::MAX { 0 } else { std::hint::black_box(recurse(depth + 1)) + 1 }
    }
    seeds(0..1).run(|sim| {
        let cases: [(fn(), Exit); 6] = [
            (|| std::process::exit(3), Exit::Code(3)),
            (|| std::process::abort(), Exit::Signal(libc::SIGABRT)),
            (|| std::process::abort(), Exit::Signal(libc::SIGABRT)),
            // SAFETY: takes only a number.
            (|| _ = unsafe { libc::raise(libc::SIGTERM) }, Exit::Signal(libc::SIGTERM)),
            // SAFETY: none: it is to fault.
            (|| _ = unsafe { std::ptr::without_provenance::<u64>(8).read_volatile() }, Exit::Signal(libc::SIGSEGV)),
            (|| _ = std::hint::black_box(recurse(0)), Exit::Signal(libc::SIGSEGV)),
        ];
        for (main, exit) in cases {
            assert_eq!(sim.run(Guest::new().start(sim, main)), exit);
        }
    });
}

#[test]
fn a_race_without_a_system_call_is_found() {
    seeds(0..100).shrink_for(Duration::ZERO).catch_failure("the name was added twice", |sim| {
        let names = guest::call(
            sim,
            |()| {
                let names = Mutex::new(Vec::new());
                let add_once = || {
                    if names.lock().unwrap().is_empty() {
                        let name = String::from("first");
                        names.lock().unwrap().push(name);
                    }
                };
                std::thread::scope(|scope| [(); 3].map(|()| drop(scope.spawn(add_once))));
                names.into_inner().unwrap()
            },
            (),
        );
        assert_eq!(names.len(), 1, "the name was added twice");
    });
}

#[test]
fn a_loop_that_polls_a_file_lets_other_threads_run() {
    seeds(0..2).run(|sim| {
        guest::call(
            sim,
            |()| {
                std::thread::spawn(|| {
                    std::thread::sleep(MS);
                    std::fs::write("/ready", "")
                });
                while !std::path::Path::new("/ready").exists() {}
            },
            (),
        );
    });
}

#[test]
fn exit_flushes_the_streams_of_c() {
    seeds(0..1).run(|sim| {
        // SAFETY: C strings, and a stream that was just opened.
        guest::call(sim, |()| unsafe { libc::fputs(c"kept".as_ptr(), libc::fopen(c"/f".as_ptr(), c"w".as_ptr())) }, ());
        assert_eq!(guest::call(sim, |()| std::fs::read_to_string("/f").unwrap(), ()), "kept");
    });
}

/// The lab runs the first seed twice, and compares the traces.
#[test]
fn addresses_counters_and_entropy_follow_from_the_seed() {
    seeds(0..1).run(|sim| {
        let draw = |()| {
            // SAFETY: no precondition.
            let (counter, local) = (unsafe { std::arch::x86_64::_rdtsc() }, 0);
            let (order, heap) = ((0..9).collect::<HashSet<u8>>(), Box::new(0));
            println!("{counter} {:p} {heap:p} {:p} {order:?} {:?}", &local, &MS, Instant::now());
            (RandomState::new().hash_one(0), counter)
        };
        let (first, second) = (guest::call(sim, draw, ()), guest::call(sim, draw, ()));
        assert!(first.0 != second.0 && first.1.abs_diff(second.1) < 1_000_000, "{first:?} {second:?}");
    });
}

/// In KiB.
fn resident() -> u32 {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
    pages.split(' ').nth(1).unwrap().parse::<u32>().unwrap() * 4
}

#[test]
fn large_blocks_of_a_killed_process_go_and_what_it_has_remembered_stays() {
    seeds(0..1).run(|sim| {
        guest::server(sim, "sharing", || {
            guest::remember("large", &"7".repeat(1 << 20));
            std::thread::park();
        });
        guest::server(sim, "db", || drop((std::hint::black_box(vec![1u8; 8 << 20]), std::thread::park())));
        let before = resident();
        for _ in 0..10 {
            sim.run_for(SEC);
            sim.kill("db").end();
        }
        sim.kill("sharing").end();
        sim.run_for(SEC);
        let grown = resident() - before;
        assert!(grown < 40 << 10, "{grown} KiB");
        assert!(guest::recall("large") == Some("7".repeat(1 << 20)));
    });
}

#[test]
fn large_blocks_of_a_call_go_and_its_output_stays() {
    seeds(0..1).run(|sim| {
        let leak_and_return = |()| {
            std::hint::black_box(vec![1u8; 8 << 20].leak());
            "7".repeat(1 << 20)
        };

        let before = resident();
        for _ in 0..10 {
            assert!(guest::call(sim, leak_and_return, ()) == "7".repeat(1 << 20));
        }
        let grown = resident() - before;
        assert!(grown < 40 << 10, "{grown} KiB");
    });
}

/// More restarts than glibc has keys of thread-local storage. `STORMGLASS_WIDE` asks for 10,000.
#[cfg_attr(feature = "all-tests", test)]
fn restarts_take_at_most_200_kb_each() {
    fn starts() -> u32 {
        guest::recall("starts").unwrap_or(0)
    }
    seeds(1..2).run(|sim| {
        let restarts = if std::env::var("STORMGLASS_WIDE").is_ok() { 10_000 } else { 1100 };
        guest::server(sim, "web", || {
            tokio::runtime::Runtime::new().unwrap().block_on(async {
                let listener = tokio::net::TcpListener::bind("0.0.0.0:80").await.unwrap();
                guest::remember("starts", &(starts() + 1));
                listener.accept().await.map(drop)
            })
        });
        let before = resident();
        for _ in 0..restarts {
            sim.run_for(SEC);
            sim.kill("web").end();
        }
        let each = (resident() - before) / restarts;
        eprintln!("{each} KB for each restart");
        assert!(starts() == restarts && each < 200, "{} starts of {each} KB", starts());
    });
}
