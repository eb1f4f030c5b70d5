//! Holds back the writes of pods while the harness scans and audits the files.
//!
//! The workload's clients end with the load, but an application in a pod may write for ever. The final scan counts as the last
//! state of the namespace, so nothing may change beside it.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use crate::rt::chan::Notify;

#[derive(Default)]
pub(crate) struct WriteGate {
    is_closed: AtomicBool,
    opened: Notify,
    under_way: AtomicU32,
}

/// Counts a write until it ends or its process dies.
struct UnderWay<'a>(&'a AtomicU32);

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl WriteGate {
    /// Makes a write, once the gate is open.
    pub async fn pass<T>(&self, write: impl Future<Output = T>) -> T {
        while self.is_closed.load(Ordering::Relaxed) {
            self.opened.notified().await;
        }

        self.under_way.fetch_add(1, Ordering::Relaxed);
        let _counted = UnderWay(&self.under_way);
        write.await
    }

    pub fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
    }

    pub fn open(&self) {
        self.is_closed.store(false, Ordering::Relaxed);
        self.opened.notify_waiters();
    }

    /// Whether every write that has passed has also ended.
    pub fn is_idle(&self) -> bool {
        self.under_way.load(Ordering::Relaxed) == 0
    }
}
