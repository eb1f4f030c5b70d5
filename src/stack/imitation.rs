//! Where Alluxio 2.9 is slower or less safe than this cache. A simulation turns it on to predict Alluxio's failovers:
//!
//! - A new leader serves only after its promotion, and completes no file in safe mode.
//! - Masters with empty journals wait for a whole election timeout before their first election.
//! - A master with an empty journal follows the first leader that reaches it, without asking the others.
//! - A master does not notice that its journal is an old one.
//! - A client asks one master at a time, in the configured order, and does so twice before it connects.
//! - It has a connection for each service of the master, and each of them notices a silent leader on its own.
//! - It reads an under-store only through a worker.
//! - A worker does not verify the blocks that it reads.
//! - An upload in the background waits for the job service.

use std::cell::Cell;
use std::time::Duration;

/// gRPC sets `TCP_USER_TIMEOUT` to its keepalive timeout on connections to masters. Netty waits as long for a handshake.
pub(crate) const UNACKNOWLEDGED: Duration = Duration::from_secs(30);
/// `network.connection.health.check.timeout`.
const HEALTH_CHECK: Duration = Duration::from_secs(5);
/// Only the first service of a process is freed by gRPC's keepalive. The next connects again, and a frozen master never completes that.
pub(crate) const HANDSHAKE: Duration = Duration::from_secs(3600);
/// `user.worker.list.refresh.interval`.
pub(crate) const WORKER_LIST: Duration = Duration::from_secs(120);

thread_local! {
    static PROMOTION: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Ends the imitation when dropped.
#[must_use]
pub struct Imitation(());

impl Drop for Imitation {
    fn drop(&mut self) {
        PROMOTION.set(None);
    }
}

/// Turns the imitation on for this thread. A new leader serves after `promotion`.
pub fn begin(promotion: Duration) -> Imitation {
    PROMOTION.set(Some(promotion));
    Imitation(())
}

pub(crate) fn promotion() -> Option<Duration> {
    PROMOTION.get()
}

/// What a poll of a silent master costs. The callers of a process share one channel to it: each checks that under a
/// lock, and then waits for the other's poll before it replaces the channel. This is the figure for two callers.
pub(crate) fn silent_poll(timeout: Duration) -> Duration {
    2 * (HEALTH_CHECK + timeout)
}

pub(crate) fn is_on() -> bool {
    PROMOTION.get().is_some()
}
