//! Faults that force a change of leader. Independent faults are mostly shorter than an election timeout.

use std::time::Duration;

use super::Scene;
use super::timing::EARLY;
use crate::base::Stream;
use crate::scenario::fault::scene::{direction, whole};
use crate::scenario::fault::{Partition, Pause, Stop};
use crate::scenario::step::Moment;
use crate::scenario::{Fault, Scenario, Span, Step, Target, Targets};

/// The faults with their times before `end`. A storm that keeps to a `minority` loses its leader first, before that is down too.
pub(super) fn draw(
    scenario: &Scenario,
    scene: &Scene,
    minority: Option<&Targets>,
    end: Duration,
    rng: &mut Stream,
) -> Vec<(Duration, Step)> {
    if !scene.has_standbys() {
        return Vec::new();
    }
    let parameters = &scenario.spec.parameters;
    let missed = if scene.shares_journal() {
        parameters.zookeeper.session_timeout
    } else {
        parameters.raft.election_timeout.max
    };
    let others = || Targets::from(if scene.shares_journal() { Target::All } else { Target::Masters });
    let mut faults = Vec::new();
    for number in 0..if minority.is_some() { 1 } else { rng.range(1..=2) } {
        let at = rng.duration(Duration::ZERO, if number == 0 { end / 8 } else { end });
        let (target, lasting) = (Target::Leader.into(), Some(whole(Span(rng.duration(missed.0, missed.0 * 3 / 2)))));
        // A kubelet would restart a master that is killed.
        let fault = match rng.below(if scene.on_kubernetes() { 2 } else { 4 }) {
            0 => Fault::Freeze(Pause { target, lasting }),
            1 => Fault::Partition(Partition { from: target, to: others(), direction: direction(rng), lasting }),
            2 => Fault::Kill(Stop { target, restart_after: lasting }),
            _ => Fault::PowerLoss(Stop { target, restart_after: lasting }),
        };
        // A leader confirms its majority before it appends. Only one that is cut off in between has entries to truncate.
        let in_between =
            matches!(fault, Fault::Partition(_)) && !scene.shares_journal() && scenario.spec.workload.writes();
        faults.push(if in_between && minority.is_none() && end > EARLY && rng.ratio(2, 3) {
            let (says, on, then) =
                ("disk write */log/*.journal".into(), Some(Target::Leader.into()), Some(fault.into()));
            (at.max(EARLY), Step::Moment(Moment::new(says, on, Span::secs(30), then)))
        } else {
            (at, Step::Fault(fault))
        });
    }
    // A partition without an end outlasts the other faults, and the majority has to recover by itself.
    if rng.ratio(1, 3) {
        let from = minority.cloned().unwrap_or_else(|| Target::Leader.into());
        // A leader of five that keeps one follower has no majority, and holds that follower back.
        let partly = !scene.shares_journal() && minority.is_none() && rng.ratio(1, 2);
        let (at, direction) = (rng.duration(end * 3 / 4, end), direction(rng));
        let mut cut = |from, to| {
            faults.push((at, Step::Fault(Fault::Partition(Partition { from, to, direction, lasting: None }))))
        };
        match scene.shuffled_masters(rng).split_first_chunk() {
            Some(([_, down], rest)) if partly && rest.len() > 2 => {
                cut(down.clone().into(), others());
                cut(from, Targets(rest.to_vec()));
            }
            _ => cut(from, others()),
        }
    }
    faults
}
