//! The one signal that a program waits for: being asked to end.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::io;
use std::task::Poll;

use super::backend::{simulated, with_engine};
use super::wait::note;
use crate::base::ProcessId;

thread_local! {
    /// Programs of this thread's worlds that have waited to be asked.
    static LISTEN: RefCell<BTreeSet<ProcessId>> = const { RefCell::new(BTreeSet::new()) };
}

/// Whether a program of this thread's world has a handler for SIGTERM: without one the signal ends it.
pub fn listens(process: ProcessId) -> bool {
    LISTEN.with_borrow(|all| all.contains(&process))
}

/// Forgets the programs of worlds that were on this thread before: a new one has the same numbers.
#[doc(hidden)]
pub fn forget() {
    LISTEN.take();
}

/// From now on the calling program has a handler for SIGTERM.
#[doc(hidden)]
pub fn listen() {
    let process = with_engine(|e| e.process()).flatten();
    LISTEN.with_borrow_mut(|all| all.extend(process));
}

/// Waits until the process is asked to end (SIGTERM).
///
/// # Errors
/// When the handler cannot be installed; live only.
pub async fn terminated() -> io::Result<()> {
    if !simulated() {
        use tokio::signal::unix::{SignalKind, signal};
        signal(SignalKind::terminate())?.recv().await;
        return Ok(());
    }
    listen();
    poll_fn(|cx| {
        let polled = with_engine(|e| e.poll_terminated(cx)).unwrap_or(Poll::Pending);
        if polled.is_pending() {
            note("SIGTERM");
        }
        polled
    })
    .await;
    Ok(())
}
