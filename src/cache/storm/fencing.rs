//! A leader is deposed while it has writes in flight: what fencing and log truncation are for.
//!
//! It takes long faults, each against one certain party. Independent faults seldom meet like that.

use std::time::Duration;

use super::Scene;
use crate::base::Stream;
use crate::cache::scenario::fault::{Partition, StoreFails, StoreFailure};
use crate::cache::scenario::{Direction, Fault, Odds, Span, Target};

/// One storm in so many has it, with a shared journal and with Raft.
const SELDOM: (u64, u64) = (10, 3);
/// Seconds: mostly longer than a session of ZooKeeper, or an election.
const LASTS: std::ops::RangeInclusive<u64> = 20..=60;

/// When it begins, before `end`, and its faults.
pub fn draw(scene: &Scene, end: Duration, dice: &mut Stream) -> Option<(Duration, Vec<Fault>)> {
    let shared = scene.shared_journal();
    if !scene.has_standbys() || !dice.ratio(1, if shared.is_some() { SELDOM.0 } else { SELDOM.1 }) {
        return None;
    }
    let lasting = Some(Span::secs(dice.range(LASTS)));
    let cut = |to| Fault::Partition(Partition { from: Target::Leader.into(), to, direction: Direction::Both, lasting });
    let faults = match shared {
        Some((hdfs, zookeeper)) => {
            let slow = StoreFails { target: hdfs, answers: StoreFailure::Slow, odds: Odds::ALWAYS, lasting };
            vec![Fault::StoreFails(slow), cut(zookeeper)]
        }
        // Clients still reach it, so it appends entries that the next leader overwrites.
        None => vec![cut(Target::Followers.into())],
    };
    Some((dice.duration(Duration::ZERO, end / 2), faults))
}
