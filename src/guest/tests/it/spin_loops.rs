//! Loops that make no system call.

use std::hint::{black_box, spin_loop};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Instant;

use stormglass_guest::{self as guest, Guest, seeds};

use crate::{SEC, fails_with};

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
    seeds(0..2).run(|sim| guest::run(sim, || std::thread::scope(|scope| drop([(); 3].map(|()| scope.spawn(hold))))));
}

#[test]
fn a_task_that_only_yields_lets_time_pass() {
    seeds(0..2).run(|sim| {
        guest::run(sim, || {
            tokio::runtime::Runtime::new().unwrap().block_on(async {
                let task = tokio::spawn(tokio::time::sleep(SEC / 100));
                while !task.is_finished() {
                    tokio::task::yield_now().await;
                }
                println!("{:?}", Instant::now());
            });
        });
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
    fails_with(&["in a spin loop for 90 s", "spins_for_good"], |sim| guest::run(sim, spins_for_good));
}

/// Its count would depend on the machine's speed. Nothing but memory shows that it counts.
#[test]
#[expect(unsafe_code, reason = "a compiler would count in a register")]
fn a_loop_that_counts_is_never_preempted() {
    #[inline(never)]
    fn counts(count: &AtomicU64, stop: &AtomicBool) {
        // SAFETY: adds to a word, and reads a byte.
        unsafe {
            std::arch::asm!("2: lock inc qword ptr [{}]", "cmp byte ptr [{}], 0", "je 2b", in(reg) count, in(reg) stop)
        };
    }
    fails_with(&["without a system call", "counts"], |sim| {
        Guest::new().spin_limit(SEC).run(sim, || {
            let (count, stop) = black_box((Box::new(AtomicU64::new(0)), AtomicBool::new(false)));
            std::thread::scope(|scope| {
                scope.spawn(|| counts(&count, &stop));
                std::thread::sleep(SEC);
                stop.store(true, SeqCst);
            });
        });
    });
}
