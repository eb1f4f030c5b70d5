//! Correct uses of channels and queues pass, wherever a thread is preempted. Most of them spin while a slot is half written.

use std::iter;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Mutex, mpsc};

use crossbeam_deque::{Injector, Worker};
use crossbeam_queue::{ArrayQueue, SegQueue};
use crossbeam_utils::Backoff;
use stormglass_guest::{self as guest, seeds};

use crate::on_threads;

const SENDERS: u64 = 3;
const MESSAGES: u64 = 20;

/// Three threads send, and one checks that each message arrives once.
fn exchange(send: impl Fn(u64) + Sync, receive: impl Fn() -> u64 + Sync) {
    on_threads(SENDERS + 1, |thread| {
        if thread < SENDERS {
            for number in 0..MESSAGES {
                send(thread * MESSAGES + number);
            }
        } else {
            let mut received: Vec<u64> = iter::repeat_with(&receive).take((SENDERS * MESSAGES) as usize).collect();
            received.sort_unstable();
            assert!(received.into_iter().eq(0..SENDERS * MESSAGES));
        }
    });
}

/// Tries until it succeeds, and never makes a system call.
fn retry<T>(attempt: impl Fn() -> Option<T>) -> T {
    let backoff = Backoff::new();
    loop {
        if let Some(value) = attempt() {
            return value;
        }
        backoff.spin();
    }
}

#[test]
fn the_channels_of_std_deliver() {
    let unbounded = |()| {
        let (sender, receiver) = mpsc::channel();
        let receiver = Mutex::new(receiver);
        exchange(|number| sender.send(number).unwrap(), || receiver.lock().unwrap().recv().unwrap());
    };
    let bounded = |capacity| {
        let (sender, receiver) = mpsc::sync_channel(capacity);
        let receiver = Mutex::new(receiver);
        exchange(|number| sender.send(number).unwrap(), || receiver.lock().unwrap().recv().unwrap());
    };

    seeds(0..4).run(|sim| {
        guest::call(sim, unbounded, ());
        for capacity in [0, 1, 4] {
            guest::call(sim, bounded, capacity);
        }
    });
}

#[test]
fn the_channels_of_crossbeam_deliver() {
    let through = |capacity: Option<usize>| {
        let (sender, receiver) = capacity.map_or_else(crossbeam_channel::unbounded, crossbeam_channel::bounded);
        exchange(|number| sender.send(number).unwrap(), || receiver.recv().unwrap());
    };

    seeds(0..4).run(|sim| {
        for capacity in [None, Some(0), Some(2)] {
            guest::call(sim, through, capacity);
        }
    });
}

#[test]
fn the_queues_of_crossbeam_deliver() {
    let array = |()| {
        let queue = ArrayQueue::new(4);
        exchange(|number| retry(|| queue.push(number).ok()), || retry(|| queue.pop()));
    };
    let segments = |()| {
        let queue = SegQueue::new();
        exchange(|number| queue.push(number), || retry(|| queue.pop()));
    };
    let injector = |()| {
        let queue = Injector::new();
        exchange(|number| queue.push(number), || retry(|| queue.steal().success()));
    };

    seeds(0..4).run(|sim| {
        guest::call(sim, array, ());
        guest::call(sim, segments, ());
        guest::call(sim, injector, ());
    });
}

#[test]
fn each_task_of_a_deque_is_stolen_once() {
    let steal = |()| {
        let worker = Worker::new_lifo();
        let stealer = worker.stealer();
        let worker = Mutex::new(worker);
        let sum = AtomicU64::new(0);

        on_threads(3, |thread| {
            for number in 0..MESSAGES {
                if thread == 0 {
                    worker.lock().unwrap().push(number);
                    worker.lock().unwrap().push(number);
                } else {
                    sum.fetch_add(retry(|| stealer.steal().success()), SeqCst);
                }
            }
        });
        sum.into_inner()
    };

    seeds(0..4).run(|sim| assert_eq!(guest::call(sim, steal, ()), MESSAGES * (MESSAGES - 1)));
}
