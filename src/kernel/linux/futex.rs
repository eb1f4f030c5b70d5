//! Futexes. Linked guests share the heap, so a lock that the test gave to two guests works between them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

use super::process::Process;
use super::time::read_span;
use super::{Errno, Result, Unsupported, require};
use crate::real::Arg;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Address(usize),
    /// An address of this process alone.
    Private(u32, usize),
    /// An offset in the shared memory of this ID.
    Mapped(u32, usize),
}

struct Waiter {
    bits: u32,
    waker: Waker,
    woken: Cell<bool>,
}

#[derive(Default)]
pub struct Futexes(RefCell<BTreeMap<Key, Vec<Rc<Waiter>>>>);

/// Leaves the queue when dropped.
struct Waiting<'a>(&'a Futexes, Key, Rc<Waiter>);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut queues = self.0.0.borrow_mut();
        let Some(queue) = queues.get_mut(&self.1) else { return };
        queue.retain(|waiter| !Rc::ptr_eq(waiter, &self.2));
        if queue.is_empty() {
            queues.remove(&self.1);
        }
    }
}

impl Process {
    fn futex_key(&self, address: usize) -> Key {
        match self.memory.borrow().shared_at(address) {
            Some((memory, offset)) => Key::Mapped(memory, offset),
            None if self.body.is_private(address) => Key::Private(self.id, address),
            None => Key::Address(address),
        }
    }

    /// Wakes at most `most` waiters that have one of `bits`.
    pub fn wake_futex(&self, address: usize, most: usize, bits: u32) -> usize {
        let queues = self.kernel.futexes.0.borrow();
        let waiters = queues.get(&self.futex_key(address)).into_iter().flatten();
        let chosen = waiters.filter(|waiter| !waiter.woken.get() && waiter.bits & bits != 0).take(most);
        chosen.fold(0, |count, waiter| {
            waiter.woken.set(true);
            waiter.waker.wake_by_ref();
            count + 1
        })
    }

    pub async fn futex(&self, [word, operation, value, limit, _, bits]: [Arg; 6]) -> Result {
        let command = operation.int() & libc::FUTEX_CMD_MASK;
        let bits = if matches!(command, libc::FUTEX_WAIT | libc::FUTEX_WAKE) { u32::MAX } else { bits.int() as u32 };
        let mut limit = match command {
            libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => {
                return Ok(self.wake_futex(word.size(), value.int().max(1) as usize, bits));
            }
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => read_span(limit.ptr())?,
            // Differs: those that were to move are woken too, which a waiter must expect.
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                require(command == libc::FUTEX_REQUEUE || word.ptr().read::<u32>()? == bits, libc::EAGAIN)?;
                return Ok(self.wake_futex(
                    word.size(),
                    value.int() as u32 as usize + limit.int() as u32 as usize,
                    u32::MAX,
                ));
            }
            _ => return Err(Unsupported("priority inheritance or FUTEX_WAKE_OP")),
        };
        if command == libc::FUTEX_WAIT_BITSET {
            let now = self.clock(operation.int() & libc::FUTEX_CLOCK_REALTIME != 0);
            limit = limit.map(|deadline| deadline.saturating_sub(now));
        }
        require(word.ptr().read::<i32>()? == value.int(), libc::EAGAIN)?;
        if self.scheduler.temper.wakes_spuriously() {
            return Ok(0);
        }
        let waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        let waiter = Rc::new(Waiter { bits, waker, woken: Cell::new(false) });
        let waiting = Waiting(&self.kernel.futexes, self.futex_key(word.size()), waiter.clone());
        waiting.0.0.borrow_mut().entry(waiting.1).or_default().push(waiter.clone());
        let woken = poll_fn(|_| {
            self.kernel.world.waiting_for("a lock or another thread");
            if waiter.woken.get() { Poll::Ready(0) } else { Poll::Pending }
        });
        self.within(limit, woken).await?.ok_or(Errno(libc::ETIMEDOUT))
    }
}
