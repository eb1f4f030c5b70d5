//! What operators do to a Raft quorum during a storm: they move the leadership, take checkpoints and backups, and replace masters.

use std::time::Duration;

use stormglass_kube::fluid::flavor::Flavor;

use crate::base::Stream;
use crate::scenario::control::JOURNAL_PORT;
use crate::scenario::fault::{Pause, Restart, Stop};
use crate::scenario::{Fault, Role, Run, Scenario, Span, Step, Target, Targets};

/// The steps with their times before `end`; none unless the cache has these commands and a master to spare. Only the `spare`
/// masters are replaced, if they are given.
pub(super) fn draw(
    scenario: &Scenario,
    spare: Option<&Targets>,
    end: Duration,
    dice: &mut Stream,
) -> Vec<(Duration, Step)> {
    let (runtime, flavor) = (&scenario.runtime, scenario.runtime.flavor());
    if flavor == Flavor::Jindo || runtime.tachyon().is_some() || runtime.masters() < 3 {
        return Vec::new();
    }
    let on_kubernetes = scenario.spec.kubernetes.is_some();
    // Fluid hands out the masters' RPC, web and journal ports first.
    let port = if on_kubernetes { flavor.port_range().start + 2 } else { JOURNAL_PORT };
    let masters = scenario.hosts().into_iter().filter(|host| host.role == Role::Master);
    let mut masters: Vec<Target> = masters.map(|host| Target::Host(host.name)).collect();
    dice.shuffle(&mut masters);
    masters.sort_by_key(|master| spare.is_some_and(|spare| !spare.0.contains(master)));
    let admin = |words: &str| {
        let line = format!("{} fsadmin {words}", flavor.word()).parse().ok()?;
        Some(Step::Run(Run::new(line)))
    };
    let mut steps = Vec::new();
    for _ in 0..dice.below(4) {
        let command = match dice.below(4) {
            0 => "journal checkpoint".into(),
            1 => "backup --local".into(),
            _ => format!("journal quorum elect -address {}:{port}", masters[dice.below(masters.len() as u64) as usize]),
        };
        steps.extend(admin(&command).map(|step| (dice.duration(Duration::ZERO, end), step)));
    }
    let replaced = if dice.ratio(1, 3) { dice.range(1..=(masters.len() as u64 - 1) / 2) as usize } else { 0 };
    let election = scenario.spec.parameters.raft.election_timeout.max.0;
    for master in &masters[..replaced] {
        let target = Targets::from(master.clone());
        let stopped = dice.duration(Duration::ZERO, end / 3);
        // The leader must have missed it, also if it was the leader.
        let removed = stopped + election * 2;
        let back = removed + dice.duration(Duration::ZERO, end / 3);
        if back > end {
            continue;
        }
        // A kubelet would restart a master that is killed.
        let (stop, start) = if on_kubernetes {
            let lasting = Some(Span::millis((back - stopped).as_millis() as u64));
            (
                Fault::Freeze(Pause { target: target.clone(), lasting }),
                dice.ratio(1, 2).then_some(Fault::DeletePod(target)),
            )
        } else {
            let restart = Restart { target: target.clone(), new_address: dice.ratio(1, 2) };
            (Fault::Kill(Stop { target, restart_after: None }), Some(Fault::Restart(restart)))
        };
        steps.push((stopped, Step::Fault(stop)));
        steps.extend(
            admin(&format!("journal quorum remove -domain MASTER -address {master}:{port}"))
                .map(|step| (removed, step)),
        );
        steps.extend(start.map(|start| (back, Step::Fault(start))));
    }
    steps.into_iter().map(|(at, step)| (Duration::from_millis(at.as_millis() as u64), step)).collect()
}
