//! Futexes. Linked guests share the heap, so a lock that the test gave to two guests works between them.

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

use super::process::Process;
use super::time::read_span;
use super::{Absent, Errno, Result, require};
use crate::real::{Arg, Ptr};

/// `ROBUST_LIST_LIMIT`.
const LONGEST_ROBUST_LIST: usize = 2048;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Address(usize),
    /// An address in one address space. The child of a `vfork` shares that, and its locks, with the threads of its parent.
    Private(*const PrivateWaiters, usize),
    /// An offset in the shared memory of this ID. These keys sort last.
    Mapped(u32, usize),
}

struct Waiter {
    bits: u32,
    waker: Waker,
    woken: Cell<bool>,
    /// The list that it is on, and its address there.
    listed: Cell<Option<(Rc<PrivateWaiters>, usize)>>,
}

impl Waiter {
    fn unlist(&self) {
        let Some((list, address)) = self.listed.take() else { return };
        let mut addresses = list.0.borrow_mut();
        if let Some(index) = addresses.iter().rposition(|other| *other == address) {
            addresses.swap_remove(index);
        }
    }
}

/// The address of each waiter in one address space's own memory, until it is woken. A stub answers wakes from it.
#[derive(Default)]
pub struct PrivateWaiters(RefCell<Vec<usize>>);

impl PrivateWaiters {
    pub fn addresses(&self) -> Ref<'_, Vec<usize>> {
        self.0.borrow()
    }
}

#[derive(Default)]
pub struct Futexes(RefCell<BTreeMap<Key, Vec<Rc<Waiter>>>>);

impl Futexes {
    pub fn any_in_shared_memory(&self) -> bool {
        matches!(self.0.borrow().last_key_value(), Some((Key::Mapped(..), _)))
    }
}

/// Leaves the queue when dropped.
struct Waiting<'a>(&'a Futexes, Key, Rc<Waiter>);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.2.unlist();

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
        let memory = self.memory.borrow();
        let waiters = &memory.futex_waiters;

        // A waiter stays within reach if shared memory is mapped over its address.
        match memory.shared_at(address).filter(|_| !waiters.addresses().contains(&address)) {
            Some((memory, offset)) => Key::Mapped(memory, offset),
            None if self.body.is_private(address) => Key::Private(Rc::as_ptr(waiters), address),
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
            waiter.unlist();
            waiter.waker.wake_by_ref();
            count + 1
        })
    }

    /// Marks the robust futexes that a thread holds as it ends, and wakes a waiter of each. `head` is its `struct robust_list_head`.
    pub(super) fn release_robust_futexes(&self, head: Ptr, thread: u32) -> Result<()> {
        let [first, offset, being_changed] = head.read::<[u64; 3]>()?;
        // The lowest bit of a link marks priority inheritance.
        let entry_at = |link: u64| Arg::of(link & !1).ptr();

        let mut entries = Vec::from_iter(entry_at(being_changed).given());
        let mut next = entry_at(first);
        while next != head
            && entries.len() < LONGEST_ROBUST_LIST
            && let Ok(link) = next.read()
        {
            entries.push(next);
            next = entry_at(link);
        }

        for word in entries.into_iter().map(|entry| entry.add(offset as usize)) {
            let value = word.read::<u32>()?;
            if value & libc::FUTEX_TID_MASK == thread {
                word.write(value & libc::FUTEX_WAITERS | libc::FUTEX_OWNER_DIED)?;
            }
            self.wake_futex(word.address(), 1, u32::MAX);
        }
        Ok(())
    }

    /// The change of `FUTEX_WAKE_OP`. Returns whether the old value meets its condition.
    fn change_futex(word: Ptr, code: i32) -> Result<bool> {
        let old = word.read::<i32>()?;
        let compared = code << 20 >> 20;
        let mut operand = code << 8 >> 20;
        if code >> 28 & libc::FUTEX_OP_OPARG_SHIFT != 0 {
            operand = 1 << (operand & 31);
        }

        let results = [operand, old.wrapping_add(operand), old | operand, old & !operand, old ^ operand];
        word.write(*results.get((code >> 28 & 7) as usize).ok_or(Errno(libc::ENOSYS))?)?;

        let conditions =
            [old == compared, old != compared, old < compared, old <= compared, old > compared, old >= compared];
        conditions.get((code >> 24 & 15) as usize).copied().ok_or(Errno(libc::ENOSYS))
    }

    pub async fn futex(&self, [word, operation, value, limit, other, bits]: [Arg; 6]) -> Result {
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
            libc::FUTEX_WAKE_OP => {
                let others = if Self::change_futex(other.ptr(), bits as i32)? { limit.int().max(1) } else { 0 };
                let woken = self.wake_futex(word.size(), value.int().max(1) as usize, u32::MAX);
                return Ok(woken + self.wake_futex(other.size(), others as usize, u32::MAX));
            }
            _ => return Err(Absent("priority inheritance", libc::ENOSYS)),
        };

        require(bits != 0, libc::EINVAL)?;

        let mut wall_deadline = None;
        if command == libc::FUTEX_WAIT_BITSET {
            wall_deadline = limit.filter(|_| operation.int() & libc::FUTEX_CLOCK_REALTIME != 0);
            limit = limit.map(|deadline| deadline.saturating_sub(self.clock(false)));
        }
        require(word.ptr().read::<i32>()? == value.int(), libc::EAGAIN)?;
        if self.scheduler.temper.wakes_spuriously() {
            return Ok(0);
        }
        let waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        let waiter = Rc::new(Waiter { bits, waker, woken: Cell::new(false), listed: Cell::new(None) });
        let waiting = Waiting(&self.kernel.futexes, self.futex_key(word.size()), waiter.clone());
        waiting.0.0.borrow_mut().entry(waiting.1).or_default().push(waiter.clone());
        if let Key::Private(_, address) = waiting.1 {
            let list = self.memory.borrow().futex_waiters.clone();
            list.0.borrow_mut().push(address);
            waiter.listed.set(Some((list, address)));
        }

        let woken = poll_fn(|_| {
            self.kernel.world.waiting_for("a lock or another thread");
            if waiter.woken.get() { Poll::Ready(0) } else { Poll::Pending }
        });
        let ended = match wall_deadline {
            Some(deadline) => self.interruptible(self.before_wall_time(deadline, woken)).await?,
            None => self.within(limit, woken).await?,
        };
        ended.ok_or(Errno(libc::ETIMEDOUT))
    }
}
