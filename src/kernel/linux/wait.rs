//! Waiting: for a change of an object, and for a time.

use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Wake, Waker};
use std::time::Duration;

use stormglass_lab::base::lock;

use super::process::Process;
use super::{AGAIN, Result};

/// Wakes those who wait for an object to change, each once. It is a waker itself, for the engine's sockets and timers.
#[derive(Default, Clone)]
pub struct WaitQueue(Arc<Waiters>);

#[derive(Default)]
struct Waiters(Mutex<Vec<Waker>>);

impl Wake for Waiters {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let waiters = std::mem::take(&mut *lock(&self.0));
        waiters.into_iter().for_each(Waker::wake);
    }
}

impl WaitQueue {
    pub fn add(&self, waker: &Waker) {
        let mut waiters = lock(&self.0.0);
        if !waiters.iter().any(|known| known.will_wake(waker)) {
            waiters.push(waker.clone());
        }
    }

    pub fn wake(&self) {
        self.0.wake_by_ref();
    }

    pub fn waker(&self) -> Waker {
        self.0.clone().into()
    }
}

impl Process {
    /// Repeats `attempt` at each change of `queue` while it fails with `EAGAIN`, for at most `limit`. `what` is for the deadlock report.
    pub(super) async fn retry<T>(
        &self,
        queue: &WaitQueue,
        what: &'static str,
        limit: Option<Duration>,
        mut attempt: impl FnMut() -> Result<T>,
    ) -> Result<T> {
        let attempts = poll_fn(|cx| match attempt() {
            Err(AGAIN) => {
                queue.add(cx.waker());
                self.kernel.world.waiting_for(what);
                Poll::Pending
            }
            other => Poll::Ready(other),
        });
        self.within(limit, attempts).await?.unwrap_or(Err(AGAIN))
    }
}
