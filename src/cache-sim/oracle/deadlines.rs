//! The ten durations that decide a storm's verdict, and the bounds that follow from them and from a run's parameters.
//!
//! `tests/it/tidy.rs` keeps other durations out of the oracles and the runner.

use std::time::Duration;

/// How long a calm cluster may take to form or to finish recovering. It is upstream's longest timer, a controller's back-off.
pub const RECOVERY: Duration = Duration::from_secs(1000);
/// How long a fault can keep pods down after its end: a kubelet's back-off of 300 s, then two retries of a volume.
pub const AFTERMATH: Duration = Duration::from_secs(540);
/// How long a component may act on what it saw before: an informer lists again within a minute, and a request times out.
pub const REACTION: Duration = Duration::from_secs(120);
/// How far a status field may lag: Fluid's round of 90 s, its 5 s between counts, and 10 s for kubelets and controllers.
pub const STATUS_LAG: Duration = Duration::from_secs(105);
/// How long a running process may take to respond to an event, such as by exiting or by freeing a block.
pub const RESPONSE: Duration = Duration::from_secs(30);
/// How long a request can be under way: two rounds of a leader that waits for its quorum, or the provisioning of a disk.
pub const IN_FLIGHT: Duration = Duration::from_secs(20);
/// How long a recovered cluster must stay idle, and how long a read may be stale beyond the attribute cache.
pub const REST: Duration = Duration::from_secs(10);
/// What a server needs beyond its timeouts to take over: it replays its journal and connects.
pub const TAKEOVER: Duration = Duration::from_secs(5);
/// How long a change takes to reach a healthy observer.
pub const NOTICE: Duration = Duration::from_secs(2);
/// A gap no longer than this is no outage.
pub const SHORT: Duration = Duration::from_secs(1);

/// How long Raft may take to elect a leader, with election timeouts from `min` to `max` and syncs of up to `sync`.
///
/// Twice `max` covers the detection and three rounds. A round fails if a second candidate starts while the first one's votes are
/// synced, so slow disks get the further rounds that leave less than one chance in a million.
pub fn election(min: Duration, max: Duration, sync: Duration) -> Duration {
    const CERTAIN: u128 = 1_000_000;
    let (voting, spread) = (2 * sync, max.saturating_sub(min) / 2);
    let split = (voting.as_nanos() * CERTAIN / spread.as_nanos().max(1)).min(CERTAIN * 2 / 3);
    let rounds = std::iter::successors(Some(CERTAIN), |left| Some(left * split / CERTAIN).filter(|left| *left > 0));
    2 * max + TAKEOVER + (max / 2 + voting) * rounds.skip(3).count() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_slow_disks_get_more_election_rounds() {
        let ms = Duration::from_millis;
        for (min, sync, bound) in [(10_000, 3, 45_000), (10_000, 200, 76_200), (4_800, 3, 24_200), (600, 30, 11_360)] {
            assert_eq!(election(ms(min), ms(2 * min), ms(sync)), ms(bound), "{min} {sync}");
        }
    }
}
