//! Correct uses of locks pass wherever a thread is preempted, and wrong uses of spin locks are found.

use std::hint::{black_box, spin_loop};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Barrier, Condvar, Mutex, Once, RwLock};
use std::time::Duration;

use crossbeam_utils::Backoff;
use stormglass_guest::{self as guest, seeds};

use crate::on_threads;

const THREADS: u64 = 3;
const UPDATES: u64 = 20;

/// Threads add to a counter in two steps. `exclusively` must keep them apart.
fn count(exclusively: impl Fn(&dyn Fn()) + Sync) {
    let total = AtomicU64::new(0);
    let add = || {
        // A thread can be preempted at an allocation too.
        let before = black_box(Box::new(total.load(SeqCst)));
        total.store(*before + 1, SeqCst);
    };

    on_threads(THREADS, |_| {
        for _ in 0..UPDATES {
            exclusively(&add);
        }
    });
    assert_eq!(total.into_inner(), THREADS * UPDATES);
}

/// Holds a spin lock during `work`. `wait` gets the number of failed attempts.
fn with_spin_lock(locked: &AtomicBool, wait: impl Fn(u32), work: &dyn Fn()) {
    let mut attempts = 0;
    while locked.swap(true, SeqCst) {
        attempts += 1;
        wait(attempts);
    }
    work();
    locked.store(false, SeqCst);
}

fn count_with_spin_lock(wait: fn(u32)) {
    let locked = AtomicBool::new(false);
    count(|add| with_spin_lock(&locked, wait, add));
}

#[test]
fn the_locks_of_std_exclude() {
    let locks = |()| {
        let mutex = Mutex::new(());
        count(|add| {
            let _held = mutex.lock();
            add();
        });

        let shared = RwLock::new(());
        count(|add| {
            drop(shared.read());
            let _held = shared.write();
            add();
        });

        let is_taken = Mutex::new(false);
        let released = Condvar::new();
        count(|add| {
            *released.wait_while(is_taken.lock().unwrap(), |is_taken| *is_taken).unwrap() = true;
            add();
            *is_taken.lock().unwrap() = false;
            released.notify_one();
        });
    };

    seeds(0..6).run(|sim| guest::call(sim, locks, ()));
}

#[test]
fn barriers_and_once_order_their_threads() {
    let meet = |()| {
        let barrier = Barrier::new(THREADS as usize);
        let once = Once::new();
        let parking_once = parking_lot::Once::new();
        let calls = AtomicU64::new(0);

        on_threads(THREADS, |_| {
            barrier.wait();
            once.call_once(|| _ = calls.fetch_add(1, SeqCst));
            parking_once.call_once(|| _ = calls.fetch_add(1, SeqCst));
            calls.fetch_add(1, SeqCst);
            barrier.wait();
            assert_eq!(calls.load(SeqCst), 2 + THREADS);
        });
    };

    seeds(0..6).run(|sim| guest::call(sim, meet, ()));
}

#[test]
fn the_locks_of_parking_lot_exclude() {
    let locks = |()| {
        let mutex = parking_lot::Mutex::new(());
        count(|add| {
            let _held = mutex.lock();
            add();
        });

        let shared = parking_lot::RwLock::new(());
        count(|add| {
            drop(shared.read());
            let _held = shared.write();
            add();
        });

        let is_taken = parking_lot::Mutex::new(false);
        let released = parking_lot::Condvar::new();
        count(|add| {
            let mut guard = is_taken.lock();
            released.wait_while(&mut guard, |is_taken| *is_taken);
            *guard = true;
            drop(guard);

            add();
            *is_taken.lock() = false;
            released.notify_one();
        });
    };

    seeds(0..6).run(|sim| guest::call(sim, locks, ()));
}

#[test]
fn spin_locks_exclude() {
    fn back_off(attempts: u32) {
        for _ in 0..1 << attempts.min(10) {
            spin_loop();
        }
    }
    let snooze = |()| {
        let locked = AtomicBool::new(false);
        count(|add| {
            let backoff = Backoff::new();
            with_spin_lock(&locked, |_| backoff.snooze(), add);
        });
    };
    let tickets = |()| {
        let next = AtomicU64::new(0);
        let serving = AtomicU64::new(0);
        count(|add| {
            let ticket = next.fetch_add(1, SeqCst);
            while serving.load(SeqCst) != ticket {
                spin_loop();
            }
            add();
            serving.fetch_add(1, SeqCst);
        });
    };

    seeds(0..6).run(|sim| {
        guest::call(sim, |()| count_with_spin_lock(|_| spin_loop()), ());
        guest::call(sim, |()| count_with_spin_lock(back_off), ());
        guest::call(sim, snooze, ());
        guest::call(sim, tickets, ());
    });
}

#[test]
fn a_spin_lock_without_a_hint_counts_the_same_in_each_run() {
    let contend = |()| {
        let locked = AtomicBool::new(false);
        let rounds = AtomicU64::new(0);
        count(|add| {
            with_spin_lock(&locked, |_| _ = rounds.fetch_add(1, SeqCst), &|| {
                std::thread::yield_now();
                add();
            });
        });

        // The first seed runs twice, and must print the same.
        println!("{rounds:?}");
        assert!(rounds.into_inner() > 0);
    };

    seeds(0..1).run(|sim| guest::call(sim, contend, ()));
}

#[test]
fn an_update_across_two_holds_of_a_spin_lock_is_lost() {
    let deposit = |()| {
        let locked = AtomicBool::new(false);
        let total = AtomicU64::new(0);
        on_threads(THREADS, |_| {
            for _ in 0..UPDATES {
                let read = std::cell::Cell::new(0);
                with_spin_lock(&locked, |_| spin_loop(), &|| read.set(total.load(SeqCst)));
                with_spin_lock(&locked, |_| spin_loop(), &|| total.store(read.get() + 1, SeqCst));
            }
        });
        assert_eq!(total.into_inner(), THREADS * UPDATES, "an update is lost");
    };

    seeds(0..200).shrink_for(Duration::ZERO).catch_failure("an update is lost", |sim| guest::call(sim, deposit, ()));
}

static INDEX: std::sync::Mutex<()> = std::sync::Mutex::new(());
static JOURNAL: std::sync::Mutex<()> = std::sync::Mutex::new(());
static BOTH_HOLD_ONE: std::sync::Barrier = std::sync::Barrier::new(2);

#[inline(never)]
fn compact() {
    let _index = INDEX.lock();
    BOTH_HOLD_ONE.wait();
    let _journal = JOURNAL.lock();
}

#[inline(never)]
fn append() {
    let _journal = JOURNAL.lock();
    BOTH_HOLD_ONE.wait();
    let _index = INDEX.lock();
}

#[test]
fn a_deadlock_names_the_place_of_each_thread() {
    crate::fails_with(
        &["deadlock", "`store` waits in it::locks::compact", "`store` waits in it::locks::append"],
        |sim| {
            stormglass_guest::background(sim, "store", || {
                std::thread::spawn(compact);
                append();
            });
        },
    );
}
