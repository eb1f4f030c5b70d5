//! A test binary with an allocator of its own is refused.
#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
#![expect(unsafe_code, reason = "an allocator is one by an unsafe trait")]

use std::alloc::{GlobalAlloc, Layout, System};

/// Goes past `malloc`, as mimalloc and jemalloc do.
struct Own;

// SAFETY: each call is the system allocator's; zeroed memory is memory too.
unsafe impl GlobalAlloc for Own {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the layout is the caller's.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the block is the system allocator's.
        unsafe { System.dealloc(block, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Own = Own;

#[test]
fn a_custom_allocator_is_refused() {
    let test = || stormglass_guest::seeds(0..1).run(|sim| stormglass_guest::call(sim, |()| (), ()));
    let said = std::panic::catch_unwind(test).unwrap_err().downcast::<String>().unwrap();
    assert!(said.contains("move `#[global_allocator]` out of the test"), "{said}");
}
