//! What heartbeats without an answer said about blocks.
//!
//! TCP can deliver such a heartbeat minutes later, after newer ones on another connection, and the master cannot tell. So whatever has
//! changed since is said again in every heartbeat, for as long as the old one can arrive.

use std::collections::BTreeMap;

use super::report::Delta;
use crate::rt::time::{Duration, Instant};
use crate::wire::BlockId;

/// Linux stops retransmitting after about 15 minutes (`tcp_retries2`).
const IN_TRANSIT: Duration = Duration::from_secs(20 * 60);

/// What a heartbeat says about a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Claim {
    Held,
    Gone,
}

/// Until when each claim can reach the master.
#[derive(Default)]
pub(super) struct Unanswered(BTreeMap<(BlockId, Claim), Instant>);

impl Unanswered {
    pub fn note(&mut self, failed: &Delta, now: Instant) {
        for (blocks, claim) in [(&failed.added, Claim::Held), (&failed.removed, Claim::Gone)] {
            self.0.extend(blocks.iter().map(|block| ((*block, claim), now + IN_TRANSIT)));
        }
    }

    /// Adds to `next` what contradicts an unanswered heartbeat. `truth` is `None` for a block whose commit is under way.
    pub fn correct(&mut self, next: &mut Delta, now: Instant, truth: impl Fn(BlockId) -> Option<Claim>) {
        self.0.retain(|_, until| now < *until);
        for &(block, said) in self.0.keys() {
            match truth(block).filter(|truth| *truth != said) {
                Some(Claim::Held) => next.added.insert(block),
                Some(Claim::Gone) => next.removed.insert(block),
                None => continue,
            };
        }
    }
}
