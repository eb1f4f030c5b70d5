//! A safety net under the seam: `getrandom`, `clock_gettime` and `getenv` of the C library, answered by the world inside a
//! run.
//!
//! A library that asks the operating system for entropy or time behind our back gets the seed's stream or the host's
//! simulated clock, and the escape is counted, so that an outcome shows it. Our own code never relies on it. A library that
//! asks for the time zone, as those do that print clock times into the log, gets UTC. Outside of a run, and on other
//! threads, all go to the system. The symbols take effect in the binary that links this crate.
//! Differs: `CLOCK_PROCESS_CPUTIME_ID` and the like always go to the kernel: nothing in a run should see them at all.
//!
//! Only Linux has the net. On macOS nothing is replaced and nothing is counted, which the cache can bear because it never escapes.

#[cfg(target_os = "linux")]
mod symbols;

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use pin_project_lite::pin_project;

#[cfg(target_os = "linux")]
pub use self::symbols::{clock_gettime, getenv, getrandom};
use crate::base::{Seed, Stream};

thread_local! {
    static ENTROPY: RefCell<Option<Stream>> = const { RefCell::new(None) };
    static RANDOM: Cell<u64> = const { Cell::new(0) };
    static CLOCK: Cell<u64> = const { Cell::new(0) };
    static UNREAD: Cell<bool> = const { Cell::new(false) };
}

/// Starts the stream from which `getrandom` answers on this thread, and counts from zero.
pub fn begin(seed: Seed) {
    #[cfg(feature = "mimalloc")]
    super::alloc::keep_freed();
    ENTROPY.with(|e| *e.borrow_mut() = Some(seed.stream("getrandom", 0)));
    RANDOM.set(0);
    CLOCK.set(0);
}

/// Back to the kernel. Gives the calls answered since [`begin`]: of `getrandom`, of `clock_gettime`.
pub fn end() -> (u64, u64) {
    ENTROPY.with(|e| *e.borrow_mut() = None);
    (RANDOM.get(), CLOCK.get())
}

/// Runs `future` without counting its calls of `clock_gettime`: for a library that asks although nobody reads the answer,
/// and that cannot be told to stop. The answer is the world's all the same.
pub fn clock_unread<F: Future>(future: F) -> ClockUnread<F> {
    ClockUnread { future }
}

pin_project! {
    /// See [`clock_unread`].
    #[must_use = "futures do nothing unless awaited"]
    pub struct ClockUnread<F> {
        #[pin]
        future: F,
    }
}

impl<F: Future> Future for ClockUnread<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let before = UNREAD.replace(true);
        let polled = self.project().future.poll(cx);
        UNREAD.set(before);
        polled
    }
}
