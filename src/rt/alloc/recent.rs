//! The blocks that a run's thread has freed last, by size class. The next allocation of a class gets the newest.
//!
//! mimalloc hands out a page's other free blocks before one that was just freed, so most of its allocations miss the processor's
//! caches. A run frees almost everything within a few turns of its tasks, and so can live in very little memory.

use std::alloc::Layout;
use std::cell::Cell;
use std::ptr;

/// The alignment of every block in a class, and the step between small classes.
pub(super) const ALIGN: usize = 16;
/// The largest size with a class for each step. Above it, each doubling has four classes.
const SMALL: usize = 1 << 10;
const LARGEST: usize = 1 << 20;
const SMALL_CLASSES: usize = SMALL / ALIGN;
const CLASSES: usize = SMALL_CLASSES + 4 * (LARGEST / SMALL).ilog2() as usize;

/// The sizes that share their blocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Class(usize);

impl Class {
    #[inline]
    pub fn of(layout: Layout) -> Option<Self> {
        // An allocator is never asked for 0 bytes.
        let last = layout.size().wrapping_sub(1);
        if layout.align() > ALIGN || last >= LARGEST {
            return None;
        }
        if last < SMALL {
            return Some(Self(last / ALIGN));
        }

        let doublings = (last.ilog2() - SMALL.ilog2()) as usize;
        let quarter = (last >> (last.ilog2() - 2)) & 3;
        Some(Self(SMALL_CLASSES + 4 * doublings + quarter))
    }

    /// The size of its blocks.
    pub fn size(self) -> usize {
        match self.0.checked_sub(SMALL_CLASSES) {
            None => (self.0 + 1) * ALIGN,
            Some(large) => ((SMALL / 4) << (large / 4)) * (5 + large % 4),
        }
    }

    /// How many of its blocks are kept. All classes together keep less than 32 MiB.
    fn kept(self) -> usize {
        ((128 << 10) / self.size()).clamp(3, 256)
    }
}

/// A stack of free blocks. Each begins with the address of the next.
struct Stack {
    top: Cell<*mut u8>,
    /// How many more it takes. It is 0 on a thread without a run.
    room: Cell<usize>,
}

/// Gives the blocks back when its thread ends.
struct Owner;

thread_local! {
    // Without a destructor, an access needs no check whether the thread is ending.
    static STACKS: [Stack; CLASSES] =
        const { [const { Stack { top: Cell::new(ptr::null_mut()), room: Cell::new(0) } }; CLASSES] };
    static OWNER: Owner = Owner::new();
}

impl Owner {
    fn new() -> Self {
        for class in (0..CLASSES).map(Class) {
            STACKS.with(|stacks| stacks[class.0].room.set(class.kept()));
        }
        Self
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        for class in (0..CLASSES).map(Class) {
            while let Some(block) = take(class) {
                // SAFETY: it was freed, and is in no stack now.
                unsafe { super::free(block) };
            }
            STACKS.with(|stacks| stacks[class.0].room.set(0));
        }
    }
}

/// Keeps the blocks that this thread frees from now on.
pub(super) fn enable() {
    OWNER.with(|_| {});
}

/// The newest free block of a class.
#[inline]
pub(super) fn take(class: Class) -> Option<*mut u8> {
    STACKS.with(|stacks| {
        let stack = &stacks[class.0];
        let block = stack.top.get();
        if block.is_null() {
            return None;
        }

        // SAFETY: `keep` has written that address, and nobody else has the block.
        stack.top.set(unsafe { block.cast::<*mut u8>().read() });
        stack.room.set(stack.room.get().wrapping_add(1));
        Some(block)
    })
}

/// Keeps a block if its class has room. Returns whether it has.
///
/// # Safety
/// The block is from mimalloc, has the size and alignment of its class, and is no longer in use.
#[inline]
pub(super) unsafe fn keep(class: Class, block: *mut u8) -> bool {
    STACKS.with(|stacks| {
        let stack = &stacks[class.0];
        let Some(room) = stack.room.get().checked_sub(1) else { return false };

        // SAFETY: the smallest block has room for an address.
        unsafe { block.cast::<*mut u8>().write(stack.top.get()) };
        stack.top.set(block);
        stack.room.set(room);
        true
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_size_gets_the_smallest_class_that_holds_it() {
        let class_of = |size| Class::of(Layout::from_size_align(size, 8).unwrap());

        let mut smallest = 1;
        for class in (0..CLASSES).map(Class) {
            assert_eq!([class_of(smallest), class_of(class.size())], [Some(class); 2]);
            smallest = class.size() + 1;
        }
        assert_eq!((smallest, class_of(smallest)), (LARGEST + 1, None));

        let most: usize = (0..CLASSES).map(|class| Class(class).kept() * Class(class).size()).sum();
        assert!(most <= 32 << 20, "{most}");
    }
}
