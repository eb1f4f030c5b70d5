//! Loops that make no system call.

use std::hint::{black_box, spin_loop};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Instant;

use stormglass_guest::{self as guest, Guest, seeds};

use crate::{MS, SEC, fails_with, on_threads};

#[test]
fn a_spin_lock_lets_its_holder_run() {
    static LOCKED: AtomicBool = AtomicBool::new(false);
    fn hold() {
        while LOCKED.swap(true, SeqCst) {
            spin_loop();
        }
        std::thread::sleep(SEC / 1000);
        // The first seed runs twice, and must print the same.
        println!("{:?}", Instant::now());
        LOCKED.store(false, SeqCst);
    }
    seeds(0..2)
        .run(|sim| guest::call(sim, |()| std::thread::scope(|scope| drop([(); 3].map(|()| scope.spawn(hold)))), ()));
}

#[test]
fn a_task_that_only_yields_lets_time_pass() {
    seeds(0..2).run(|sim| {
        guest::call(
            sim,
            |()| {
                tokio::runtime::Runtime::new().unwrap().block_on(async {
                    let task = tokio::spawn(tokio::time::sleep(SEC / 100));
                    while !task.is_finished() {
                        tokio::task::yield_now().await;
                    }
                    println!("{:?}", Instant::now());
                });
            },
            (),
        );
    });
}

#[test]
fn a_loop_that_nobody_ends_fails_with_its_backtrace() {
    #[inline(never)]
    fn spins_for_good() {
        loop {
            spin_loop();
        }
    }
    fails_with(&["in a spin loop for 90 s", "spins_for_good"], |sim| guest::call(sim, |()| spins_for_good(), ()));
}

/// Its count would depend on the machine's speed. Nothing but memory shows that it counts.
#[test]
#[expect(unsafe_code, reason = "a compiler would count in a register")]
fn a_loop_that_counts_without_a_hint_outlasts_no_long_sleep() {
    #[inline(never)]
    fn counts(count: &AtomicU64, stop: &AtomicBool) {
        // SAFETY: adds to a word, and reads a byte.
        unsafe {
            std::arch::asm!("2: lock inc qword ptr [{}]", "cmp byte ptr [{}], 0", "je 2b", in(reg) count, in(reg) stop)
        };
    }
    fails_with(&["without a system call", "counts"], |sim| {
        Guest::new().spin_limit(SEC).call(
            sim,
            |()| {
                let (count, stop) = black_box((Box::new(AtomicU64::new(0)), AtomicBool::new(false)));
                std::thread::scope(|scope| {
                    scope.spawn(|| counts(&count, &stop));
                    std::thread::sleep(SEC);
                    stop.store(true, SeqCst);
                });
            },
            (),
        );
    });
}

/// Two threads take 15 turns each, and count the rounds that they wait. Nearly every turn begins with a wait.
fn take_turns(wait: fn(&mut u64)) {
    let turn = AtomicU64::new(0);
    on_threads(2, |me| {
        let mut rounds = 0;
        for _ in 0..15 {
            while turn.load(SeqCst) % 2 != me {
                wait(&mut rounds);
            }
            turn.fetch_add(1, SeqCst);
        }
        // The first seed runs twice, and must print the same.
        println!("{rounds} {:?}", Instant::now());
    });
    assert_eq!(turn.into_inner(), 30);
}

#[test]
fn a_loop_with_a_hint_counts_the_same_in_each_run() {
    fn count(rounds: &mut u64) {
        *rounds += 1;
        spin_loop();
    }
    seeds(0..4).run(|sim| guest::call(sim, |()| take_turns(count), ()));
}

#[test]
fn many_short_waits_are_not_one_endless_wait() {
    seeds(0..1).run(|sim| guest::call(sim, |()| take_turns(|_| ()), ()));
}

#[cfg_attr(feature = "all-tests", test)]
fn threads_that_wait_for_each_other_fail() {
    #[inline(never)]
    fn counts_for_good(_: u64) {
        let mut rounds = 0u64;
        loop {
            rounds = black_box(rounds + 1);
            spin_loop();
        }
    }
    fails_with(&["without a system call", "counts_for_good"], |sim| {
        Guest::new().spin_limit(SEC).call(sim, |()| on_threads(2, counts_for_good), ());
    });
}

/// On a slow machine the work gets a trial, and on a fast one it does not. Both must give the same run.
#[cfg_attr(feature = "all-tests", test)]
fn real_work_is_never_stopped_by_the_timer() {
    let work = |()| {
        let ticks = AtomicU64::new(0);
        on_threads(2, |number| {
            let before = ticks.load(SeqCst);
            if number == 0 {
                let mut rounds = 0u64;
                while rounds < 200_000_000 {
                    rounds = black_box(rounds) + 1;
                }
                assert_eq!(ticks.load(SeqCst), before);
            } else {
                for _ in 0..100 {
                    ticks.fetch_add(1, SeqCst);
                    std::thread::sleep(MS);
                }
            }
        });
    };
    seeds(0..1).run(|sim| guest::call(sim, work, ()));
}

#[test]
fn a_long_delay_loop_takes_little_simulated_time() {
    let delay = |()| {
        std::thread::spawn(|| std::thread::sleep(60 * SEC));
        std::thread::sleep(SEC);

        let started = Instant::now();
        for _ in 0..1_000_000 {
            spin_loop();
        }
        started.elapsed()
    };
    seeds(0..1).run(|sim| assert!(guest::call(sim, delay, ()) < MS));
}
