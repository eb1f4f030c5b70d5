//! Where another product is slower or less safe than this cache. A simulation turns the imitation on to predict that product.
//!
//! Both Alluxio and JindoFS serve a journal that was put back to an older state, and look into their stores more often than this
//! cache does; see `master::store_view`. Of JindoFS nothing else is known. Alluxio 2.9 also differs in these ways:
//!
//! - A new leader serves only after its promotion, and completes no file in safe mode.
//! - Masters with empty journals wait for a whole election timeout before their first election.
//! - A master with an empty journal follows the first leader that reaches it, without asking the others.
//! - A client asks one master at a time, in the configured order, and does so twice before it connects.
//! - It has a connection for each service of the master, and each of them notices a silent leader on its own.
//! - It reads an under-store only through a worker.
//! - A worker does not verify the blocks that it reads.
//! - An upload in the background waits for the job service.

use std::cell::Cell;
use std::time::Duration;

use crate::wire::MountOptions;

/// gRPC sets `TCP_USER_TIMEOUT` to its keepalive timeout on connections to masters. Netty waits as long for a handshake.
pub(crate) const UNACKNOWLEDGED: Duration = Duration::from_secs(30);
/// `network.connection.health.check.timeout`.
const HEALTH_CHECK: Duration = Duration::from_secs(5);
/// Only the first service of a process is freed by gRPC's keepalive. The next connects again, and a frozen master never completes that.
pub(crate) const HANDSHAKE: Duration = Duration::from_secs(3600);
/// `user.worker.list.refresh.interval`.
pub(crate) const WORKER_LIST: Duration = Duration::from_secs(120);

/// A product that the cache can behave like.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Product {
    /// Alluxio, or GooseFS, which derives from it.
    Alluxio {
        /// How long a new leader takes until it serves.
        promotion: Duration,
    },
    /// JindoFS, which its guides also call JindoCache.
    JindoFs,
}

thread_local! {
    static PRODUCT: Cell<Option<Product>> = const { Cell::new(None) };
}

/// Ends the imitation when dropped.
#[must_use]
pub struct Imitation(());

impl Drop for Imitation {
    fn drop(&mut self) {
        PRODUCT.set(None);
    }
}

/// Turns the imitation on for this thread.
pub fn begin(product: Product) -> Imitation {
    PRODUCT.set(Some(product));
    Imitation(())
}

/// None for our own cache.
pub(crate) fn product() -> Option<Product> {
    PRODUCT.get()
}

pub(crate) fn promotion() -> Option<Duration> {
    match product()? {
        Product::Alluxio { promotion } => Some(promotion),
        Product::JindoFs => None,
    }
}

/// Whether `mkdir` also makes the directory in the under-store. Both products do so if they write files through at `close`.
pub(crate) fn stores_directories(mount: &MountOptions) -> bool {
    product().is_some() && mount.write_type().waits()
}

/// What a poll of a silent master costs. The callers of a process share one channel to it: each checks that under a
/// lock, and then waits for the other's poll before it replaces the channel. This is the figure for two callers.
pub(crate) fn silent_poll(timeout: Duration) -> Duration {
    2 * (HEALTH_CHECK + timeout)
}

/// Whether the cache behaves like Alluxio.
pub(crate) fn is_on() -> bool {
    matches!(product(), Some(Product::Alluxio { .. }))
}
