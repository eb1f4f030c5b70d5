//! A leader loses its office while one of its writes hangs: what fencing is for.
//!
//! It takes two long faults at once, each against one certain party. Faults that come by themselves meet so in one storm of hundreds.

use std::time::Duration;

use super::Scene;
use crate::base::Stream;
use crate::sim::scenario::fault::{Partition, StoreFails, StoreFailure};
use crate::sim::scenario::{Direction, Fault, Odds, Span, Target};

/// One storm in so many has it.
const SELDOM: u64 = 10;
/// Seconds: mostly longer than a session of ZooKeeper.
const LASTS: std::ops::RangeInclusive<u64> = 20..=60;

/// When it begins, before `end`, and its faults. Only where masters share a journal: in Raft no write counts without those who vote.
pub fn draw(scene: &Scene, end: Duration, dice: &mut Stream) -> Option<(Duration, [Fault; 2])> {
    let (hdfs, zookeeper) = scene.shared_journal().filter(|_| dice.ratio(1, SELDOM))?;
    let lasting = Some(Span::secs(dice.range(LASTS)));
    let slow = StoreFails { target: hdfs, answers: StoreFailure::Slow, odds: Odds::ALWAYS, lasting };
    let cut = Partition { from: Target::Leader.into(), to: zookeeper, direction: Direction::Both, lasting };
    Some((dice.duration(Duration::ZERO, end / 2), [Fault::StoreFails(slow), Fault::Partition(cut)]))
}
