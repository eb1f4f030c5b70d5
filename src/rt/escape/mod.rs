//! Catches hosts that use real files or sockets: replaces the C library's functions that open or change them.
//!
//! A write or a socket is refused and fails the test; a read is a warning. Outside of a watched task all calls go to the kernel. Not seen are
//! other threads, child processes, name lookups, `fopen`, and system calls that bypass the C library.

// The tests that are watched are refused on other systems.
#[cfg(target_os = "linux")]
mod symbols;

use std::cell::RefCell;
use std::collections::BTreeSet;

use crate::base::HostId;

/// What the hosts of this thread's simulation tried.
#[derive(Default)]
#[doc(hidden)]
pub struct Escapes {
    /// The first call that was refused.
    pub refused: Option<(HostId, String)>,
    pub read: BTreeSet<(HostId, String)>,
}

thread_local! {
    /// None while real I/O is allowed.
    static ESCAPES: RefCell<Option<Escapes>> = const { RefCell::new(None) };
}

/// Starts or stops watching the tasks of this thread.
#[doc(hidden)]
pub fn watch(on: bool) {
    ESCAPES.set(on.then(Escapes::default));
}

/// What was tried since the last call.
#[doc(hidden)]
pub fn take() -> Escapes {
    ESCAPES.with_borrow_mut(|escapes| escapes.as_mut().map(std::mem::take).unwrap_or_default())
}

/// Runs the simulator's own real I/O within a task.
pub fn unwatched<R>(work: impl FnOnce() -> R) -> R {
    let escapes = ESCAPES.take();
    let output = work();
    ESCAPES.set(escapes);
    output
}
