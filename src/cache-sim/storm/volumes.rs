//! What happens to a metadata volume: a rollback to a snapshot, or a node that is away until the volume is detached by force.
//!
//! Each takes several steps in order, which independent faults practically never give.

use std::time::Duration;

use crate::base::Stream;
use crate::scenario::fault::{Partition, Stop, VolumeImage};
use crate::scenario::{Direction, Fault, Role, Run, Scenario, Span, Step, Target, Targets};

/// The node is missed after 50 s, and the attach/detach controller waits six minutes for an unmount.
const DETACHED_AFTER: Span = Span::secs(450);

/// The steps with their times before `end`; none unless a single master keeps its journal on a claim.
/// A `lossless` storm gets no rollback, and every other storm gets one.
pub(super) fn draw(scenario: &Scenario, lossless: bool, end: Duration, dice: &mut Stream) -> Vec<(Duration, Step)> {
    if !scenario.runtime.has_claim() || scenario.runtime.masters() != 1 || scenario.spec.kubernetes.is_none() {
        return Vec::new();
    }
    let hosts = scenario.hosts();
    let all = |role| {
        Targets(hosts.iter().filter(|host| host.role == role).map(|host| Target::Host(host.name.clone())).collect())
    };
    let master = all(Role::Master);
    let image = |name: &str| VolumeImage { target: master.clone(), name: name.into() };
    let kill = || Fault::Kill(Stop { target: master.clone(), restart_after: None });
    let first = dice.duration(end / 8, end / 3);
    let second = first + dice.duration(end / 6, end / 3);
    let faults = match if lossless { dice.range(4..=7) } else { dice.below(4) } {
        // Disaster recovery: everything restarts on the old state.
        0 | 1 => vec![
            (first, Fault::SnapshotVolumes(image("old"))),
            (second, Fault::PowerLoss(Stop { target: all(Role::Node), restart_after: Some(Span::secs(5)) })),
            (second, Fault::RestoreVolumes(image("old"))),
        ],
        // A mistake that the master must notice, and that the operator then undoes.
        2 | 3 => vec![
            (first, Fault::SnapshotVolumes(image("old"))),
            (second, kill()),
            (second, Fault::SnapshotVolumes(image("latest"))),
            (second, Fault::RestoreVolumes(image("old"))),
            (second + end / 3, kill()),
            (second + end / 3, Fault::RestoreVolumes(image("latest"))),
        ],
        4 => return node_loss(scenario, master, dice).into_iter().map(|step| (second, step)).collect(),
        _ => Vec::new(),
    };

    let mut steps = Vec::new();
    if !faults.is_empty() {
        steps.extend(super::restores::hold_uploads(scenario, first));
    }
    steps.extend(faults.into_iter().map(|(at, fault)| (at, Step::Fault(fault))));
    steps
}

/// A StatefulSet replaces the pod of a silent node only when an operator deletes it by force.
fn node_loss(scenario: &Scenario, master: Targets, dice: &mut Stream) -> Vec<Step> {
    let command =
        format!("kubectl delete pod {master} -n {} --force --grace-period=0", scenario.runtime.metadata().namespace);
    let lasting = Some(Span(DETACHED_AFTER.0 + Duration::from_secs(60)));
    let fault = if dice.ratio(1, 2) {
        Fault::PowerLoss(Stop { target: master, restart_after: lasting })
    } else {
        Fault::Partition(Partition { from: master, to: Target::All.into(), direction: Direction::Both, lasting })
    };
    let delete = command.parse().ok().map(|line| Step::Run(Run::new(line)));
    [Step::Fault(fault), Step::Wait(Span::secs(60))]
        .into_iter()
        .chain(delete)
        .chain([Step::Wait(DETACHED_AFTER)])
        .collect()
}
