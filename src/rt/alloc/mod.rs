//! The allocator of the program: mimalloc behind a cache of recently freed blocks. A run makes some hundred allocations an operation.
//!
//! It looks at a clock to decide when to give memory back; that is nothing a run could see, so that [`super::interpose`]
//! passes it on to the kernel. A library does not choose for its users: the program and the benches install it.
#![expect(unsafe_code, reason = "an allocator is one by an unsafe trait")]

mod recent;

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;

use libmimalloc_sys::{
    mi_free, mi_malloc_aligned, mi_option_purge_delay, mi_option_set, mi_realloc_aligned, mi_zalloc_aligned,
};

use self::recent::Class;

thread_local! {
    static WORKS: Cell<bool> = const { Cell::new(false) };
}

/// For `#[global_allocator]`.
pub struct Allocator;

/// Whether the allocator is at work on this thread.
#[cfg(target_os = "linux")]
pub(super) fn works() -> bool {
    WORKS.get()
}

/// Keeps what is freed from here on for what comes next: a run grows and ends, and giving memory back and taking it again
/// costs more than it saves. Without effect where another allocator is installed.
pub(super) fn keep_freed() {
    // SAFETY: sets a number, which mimalloc reads atomically.
    unsafe { mi_option_set(mi_option_purge_delay, -1) };
    recent::enable();
}

/// Not with `WORKS.set`, which is a call: twice for each block, that took 4 % of a storm.
fn at_work<T>(work: impl FnOnce() -> T) -> T {
    WORKS.with(|works| {
        works.set(true);
        let done = work();
        works.set(false);
        done
    })
}

/// A new block from mimalloc. One with a class has the class's size, since any thread may free it into its cache.
#[inline(never)]
fn allocate(layout: Layout, class: Option<Class>) -> *mut u8 {
    let size = class.map_or(layout.size(), Class::size);
    // SAFETY: asks for nothing but memory.
    at_work(|| unsafe { mi_malloc_aligned(size, layout.align().max(recent::ALIGN)) }).cast()
}

/// Gives a block back to mimalloc.
///
/// # Safety
/// It is one of mimalloc's, and no longer in use.
#[inline(never)]
unsafe fn free(block: *mut u8) {
    // SAFETY: as the caller promises.
    at_work(|| unsafe { mi_free(block.cast()) });
}

// SAFETY: each block is mimalloc's. A layout always has the same class, whose blocks are large and aligned enough for it.
unsafe impl GlobalAlloc for Allocator {
    // Inlined, these two would be compiled into the program, whose dev profile is not optimized.
    #[inline(never)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let class = Class::of(layout);
        match class.and_then(recent::take) {
            Some(block) => block,
            None => allocate(layout, class),
        }
    }

    #[inline(never)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: it is a block of this allocator with this layout, as the caller promises.
        unsafe {
            if !Class::of(layout).is_some_and(|class| recent::keep(class, block)) {
                free(block);
            }
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if Class::of(layout).is_none() {
            // SAFETY: asks for nothing but memory. Fresh pages stay untouched, which sparse files rely on.
            return at_work(|| unsafe { mi_zalloc_aligned(layout.size(), layout.align()) }).cast();
        }

        // SAFETY: the layout is the caller's, and the block has its size.
        unsafe {
            let block = self.alloc(layout);
            if !block.is_null() {
                block.write_bytes(0, layout.size());
            }
            block
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller promises a valid size, and a block of this allocator with that layout.
        unsafe {
            let resized = Layout::from_size_align_unchecked(size, layout.align());
            match (Class::of(layout), Class::of(resized)) {
                (None, None) => at_work(|| mi_realloc_aligned(block.cast(), size, layout.align())).cast(),
                (before, after) if before == after => block,
                _ => {
                    let moved = self.alloc(resized);
                    if !moved.is_null() {
                        moved.copy_from_nonoverlapping(block, size.min(layout.size()));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_gets_the_block_that_it_has_freed_last() {
        recent::enable();
        let layout = Layout::from_size_align(100, 8).unwrap();

        // SAFETY: each block is freed once, with its layout.
        unsafe {
            let blocks = [Allocator.alloc(layout), Allocator.alloc(layout)];
            for block in blocks {
                Allocator.dealloc(block, layout);
            }

            let again = [Allocator.alloc(layout), Allocator.alloc(layout)];
            assert_eq!(again, [blocks[1], blocks[0]]);
            for block in again {
                Allocator.dealloc(block, layout);
            }
        }
    }

    #[test]
    fn blocks_are_aligned_as_asked_and_keep_what_they_hold() {
        check_blocks();
        recent::enable();
        check_blocks();
    }

    fn check_blocks() {
        for align in [1, 2, 4, 8, 16, 64, 4096] {
            for size in (1..200).chain([4_000, 70_000, 600_000, 3 << 20]) {
                let layout = Layout::from_size_align(size, align).unwrap();
                let larger = Layout::from_size_align(size * 3, align).unwrap();
                // SAFETY: within the blocks, and each is freed once with the layout that it has.
                unsafe {
                    let block = Allocator.alloc(layout);
                    assert!(!block.is_null() && block.addr().is_multiple_of(align), "{layout:?}");
                    block.write_bytes(7, size);
                    let moved = Allocator.realloc(block, layout, larger.size());
                    assert!(!moved.is_null() && moved.addr().is_multiple_of(align), "{larger:?}");
                    assert!(std::slice::from_raw_parts(moved, size).iter().all(|byte| *byte == 7));
                    Allocator.dealloc(moved, larger);
                    let zeroed = Allocator.alloc_zeroed(layout);
                    assert!(!zeroed.is_null() && zeroed.addr().is_multiple_of(align), "{layout:?}");
                    assert!(std::slice::from_raw_parts(zeroed, size).iter().all(|byte| *byte == 0));
                    Allocator.dealloc(zeroed, layout);
                }
            }
        }
    }
}
