//! How long failed pods stay before they are replaced, so that pods which fail at once do not spin.
//!
//! Upstream's `failedPodsBackoff` of the DaemonSet controller. Differs: those of ReplicaSets and StatefulSets have it too; upstream's
//! make new pods as fast as their client may ask (kubernetes issues 72593, 89067).

use std::collections::BTreeMap;
use std::sync::Mutex;

use crate::base::lock;
use crate::kind::ObjectKey;
use crate::rt::time::{Duration, Instant};

/// Waits for replacements, by owner and by what is replaced there: a node, a member, or nothing but the owner's.
#[derive(Debug)]
pub struct Setbacks {
    first: Duration,
    most: Duration,
    places: Mutex<BTreeMap<(ObjectKey, String), (Duration, Instant)>>,
}

impl Default for Setbacks {
    /// 1 s, doubled up to 15 min.
    fn default() -> Self {
        Self::new(Duration::from_secs(1), Duration::from_secs(900))
    }
}

impl Setbacks {
    /// Nothing has failed yet.
    pub const fn new(first: Duration, most: Duration) -> Self {
        Self { first, most, places: Mutex::new(BTreeMap::new()) }
    }

    /// How long a failed pod has to wait still; none if it may be replaced.
    pub fn wait(&self, owner: &ObjectKey, place: &str, now: Instant) -> Option<Duration> {
        let (delay, since) = *lock(&self.places).get(&(owner.clone(), place.to_owned()))?;
        (now < since + delay).then(|| (since + delay).duration_since(now))
    }

    /// A pod failed there. The next one waits longer, unless the last was long ago; what fails during a wait is part of it.
    pub fn note(&self, owner: &ObjectKey, place: &str, now: Instant) {
        let mut places = lock(&self.places);
        let (delay, since) = places.entry((owner.clone(), place.to_owned())).or_insert((Duration::ZERO, now));
        let past = now.duration_since(*since);
        if past < *delay {
            return;
        }
        let quiet = past > self.most.saturating_mul(2);
        let next = if quiet { self.first } else { delay.saturating_mul(2).max(self.first) };
        (*delay, *since) = (next.min(self.most), now);
    }

    /// The owner is gone.
    pub fn forget(&self, owner: &ObjectKey) {
        lock(&self.places).retain(|(other, _), _| other != owner);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_in_a_row_wait_longer_and_one_burst_counts_once() {
        let (setbacks, owner, began) = (Setbacks::default(), ObjectKey::new("n", "set"), Instant::now());
        let at = |seconds| began + Duration::from_secs(seconds);
        assert_eq!(setbacks.wait(&owner, "", at(0)), None);
        let mut now = 0;
        for wait in [1, 2, 4, 8] {
            (0..3).for_each(|_| setbacks.note(&owner, "", at(now)));
            assert_eq!(setbacks.wait(&owner, "", at(now)), Some(Duration::from_secs(wait)));
            assert_eq!(setbacks.wait(&owner, "elsewhere", at(now)), None);
            now += wait;
            assert_eq!(setbacks.wait(&owner, "", at(now)), None);
        }
        setbacks.note(&owner, "", at(now + 1801));
        assert_eq!(setbacks.wait(&owner, "", at(now + 1801)), Some(Duration::from_secs(1)), "half an hour is forgiven");
        setbacks.forget(&owner);
        assert_eq!(setbacks.wait(&owner, "", at(now + 1801)), None);
    }
}
