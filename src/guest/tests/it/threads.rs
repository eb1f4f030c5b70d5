//! The orders of threads that seeds reach, and what a guest keeps to itself.
#![expect(unsafe_code, reason = "std cannot set the rounding mode")]

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Condvar, Mutex};
use std::thread::{self, Builder, park, sleep};

use stormglass_guest::{self as guest, seeds};

use crate::{MS, SEC, fails_with};

fn in_parallel(work: impl Fn(usize) + Sync) {
    let work = &work;
    thread::scope(|scope| (0..2).for_each(|number| drop(scope.spawn(move || work(number)))));
}

fn deposits(atomically: bool) {
    let total = Mutex::new(0);
    in_parallel(|_| {
        for _ in 0..100 {
            let mut held = total.lock().unwrap();
            let sum = *held + 1;
            if !atomically {
                drop(held);
                held = total.lock().unwrap();
            }
            *held = sum;
        }
    });
    assert_eq!(total.into_inner().unwrap(), 200, "an update is lost");
}

#[test]
fn an_update_across_two_holds_of_a_lock_is_lost() {
    seeds(0..200).catch_failure("an update is lost", |sim| guest::call(sim, deposits, false));
}

#[test]
fn an_update_under_one_hold_is_kept_and_each_seed_repeats() {
    // The first seed of a range runs twice.
    for seed in 0..30 {
        seeds(seed..seed + 1).run(|sim| guest::call(sim, deposits, true));
    }
}

#[test]
fn locks_taken_in_two_orders_deadlock() {
    let transfer = |()| {
        let accounts = [Mutex::new(()), Mutex::new(())];
        in_parallel(|from| (0..100).for_each(|_| drop((accounts[from].lock(), accounts[1 - from].lock()))));
    };
    seeds(0..200).catch_failure("deadlock-on-a-lock", |sim| guest::call(sim, transfer, ()));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_thread_may_wait_milliseconds_for_a_cpu() {
    let race = |()| {
        for _ in 0..10 {
            let done = AtomicBool::new(false);
            thread::scope(|scope| {
                scope.spawn(|| done.store(true, SeqCst));
                sleep(2 * MS);
                assert!(done.load(SeqCst), "the thread is late");
            });
        }
    };
    seeds(0..200).catch_failure("the thread is late", |sim| guest::call(sim, race, ()));
}

#[test]
fn a_condition_variable_may_wake_without_a_notification() {
    let wait = |()| {
        let (lock, never) = (Mutex::new(()), Condvar::new());
        for _ in 0..20 {
            let (_held, wait) = never.wait_timeout(lock.lock().unwrap(), SEC).unwrap();
            assert!(wait.timed_out(), "a spurious wakeup");
        }
    };
    seeds(0..50).catch_failure("a spurious wakeup", |sim| guest::call(sim, wait, ()));
}

#[test]
fn a_deadlock_names_its_threads() {
    let stuck = |()| Builder::new().name("flusher".into()).spawn(park).unwrap().join().unwrap();
    fails_with(&["test thread \"flusher\": is in `futex`"], |sim| guest::call(sim, stuck, ()));
}

#[test]
fn the_rounding_mode_stays_in_its_thread() {
    #[link(name = "m")]
    unsafe extern "C" {
        fn fesetround(mode: i32) -> i32;
        safe fn fegetround() -> i32;
    }
    const DOWNWARD: i32 = 0x400;
    seeds(0..1).run(|sim| {
        let round_down = |()| {
            // SAFETY: the thread computes with no float afterwards.
            unsafe { fesetround(DOWNWARD) };
            thread::yield_now();
            fegetround()
        };
        assert_eq!(guest::call(sim, round_down, ()), DOWNWARD);
        assert_eq!([fegetround(), guest::call(sim, |()| fegetround(), ())], [0, 0]);
    });
}

#[test]
fn no_guest_runs_beside_a_later_thread_of_the_test() {
    fails_with(&["guests cannot run beside other threads"], |sim| {
        guest::server(sim, "db", park);
        thread::spawn(park);
        sim.run_for(SEC);
    });
}

#[test]
fn values_cross_by_copy() {
    seeds(0..1).run(|sim| {
        guest::remember("peers", &["a", "b"]);
        let join = |with: String| guest::recall::<Vec<String>>("peers").map(|peers| peers.join(&with));
        assert_eq!(guest::call(sim, join, "+".into()).as_deref(), Some("a+b"));
        assert_eq!(guest::call(sim, |()| guest::recall::<u8>("absent"), ()), None);
    });
}
