//! Two ways in which Alluxio 2.9 is slower than this cache. A simulation turns them on to predict Alluxio's failovers.

use std::cell::Cell;
use std::time::Duration;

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

/// From now on a new leader on this thread serves only after `promotion`, and clients ask one master at a time, always in the
/// configured order.
pub fn begin(promotion: Duration) -> Imitation {
    PROMOTION.set(Some(promotion));
    Imitation(())
}

pub(crate) fn promotion() -> Option<Duration> {
    PROMOTION.get()
}

pub(crate) fn polls_in_turn() -> bool {
    PROMOTION.get().is_some()
}
