//! A leader is deposed while it has writes in flight: what fencing and log truncation are for.
//!
//! It takes long faults, each against one certain party. Independent faults seldom meet like that.

use std::time::Duration;

use super::Scene;
use crate::base::Stream;
use crate::scenario::fault::{Partition, Pause, StoreFails, StoreFailure};
use crate::scenario::features::written_store;
use crate::scenario::{Direction, Fault, Moment, Odds, Scenario, Span, Step, Target};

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

/// A freeze of the leader just before it changes the store that the clients write to, until its successor has rewritten that path.
pub fn draw_late_change(
    scenario: &Scenario,
    scene: &Scene,
    end: Duration,
    dice: &mut Stream,
) -> Option<(Duration, Step)> {
    let store = written_store(scenario).filter(|_| scenario.upstream.is_none() && scenario.spec.workload.writes())?;
    if !scene.has_standbys() || !dice.ratio(1, 3) {
        return None;
    }

    let (says, on, nth) = if store.is_directory() {
        // One change takes several calls, and any of them may be the last check.
        let name = scenario.spec.workload.root.rsplit('/').next()?;
        (format!("disk call */{name}/"), Some(Target::Leader.into()), dice.range(1..=40))
    } else {
        (format!("request store {}", dice.pick(&["PUT", "COPY", "DELETE"])?), None, dice.range(1..=4))
    };

    let freeze = Fault::Freeze(Pause { target: Target::Leader.into(), lasting: Some(Span::secs(*LASTS.end())) });
    let moment = Moment {
        nth: Some(nth as u32),
        until_rewritten: Some(Moment::SAME_PATH.into()),
        ..Moment::new(says, on, Span::secs(30), Some(Box::new(freeze)))
    };
    Some((dice.duration(Duration::ZERO, end / 2), Step::Moment(moment)))
}
