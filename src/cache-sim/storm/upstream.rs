//! The storms of real Alluxio. Its boot takes most of a run's time, and each second under load costs much too.
//! So many seeds share one boot, and most runs are short storms of one or two faults.

use std::time::Duration;

use super::timing::{self, allowed};
use super::{Scene, chance, tolerated, triggers};
use crate::base::{Seed, Stream};
use crate::harness::storm::with_waits;
use crate::harness::variation::Branch;
use crate::scenario::fault::Partition;
use crate::scenario::fault::scene::{direction, whole};
use crate::scenario::storm::Storm;
use crate::scenario::{Fault, Moment, Role, Scenario, Span, Step, Target};
use crate::steps::StepKind;

const SEEDS_PER_BOOT: u64 = 64;

/// The leader's calls at which a fault may come that deposes it.
const CALLS: [&str; 3] = ["disk write", "disk sync", "net data"];
/// The clients work for a time in this range before the first fault, so that there is something to lose.
const LEAD: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(8)];
/// A fault that has no target is drawn again, up to so many times.
const ATTEMPTS: usize = 16;

/// What decides all of a run up to its first step.
pub const fn boot_seed(seed: Seed) -> Seed {
    Seed(seed.0 / SEEDS_PER_BOOT)
}

/// Whether a trigger waits for something that only our own cache does.
pub fn names_own_event(says: &str) -> bool {
    let is_own_request =
        says.starts_with("request ") && !["request api", "request store"].iter().any(|other| says.starts_with(other));
    is_own_request || says.starts_with("stage ") || triggers::is_of_own_programs(says)
}

/// The steps of our cache's storm. Of its triggers, only those for operations and for starts can come.
pub(super) fn whole_storm(storm: &Storm, scenario: &Scenario, seed: Seed, variation: &[Branch]) -> Vec<Step> {
    let can_come = |says: &str| says.starts_with("op ") || says.starts_with("boot ");

    let mut steps = Vec::new();
    for step in timing::steps(storm, scenario, false, seed, variation) {
        match &step {
            Step::Moment(moment) if !can_come(&moment.says) && !scenario.spec.steps.contains(&step) => {
                steps.extend(moment.then.as_deref().cloned().map(Step::Fault));
            }
            _ => steps.push(step),
        }
    }
    steps
}

/// Three of four have a failover. A third has a second fault, and three of four of those spare the masters.
pub(super) fn short_storm(storm: &Storm, scenario: &Scenario, seed: Seed) -> Vec<Step> {
    let scene = Scene::new(scenario);
    let rng = &mut chance(seed, "short storm", 0);
    let kinds = Vec::from_iter(super::names().filter(|kind| allowed(storm, kind)));

    let election = scenario.spec.parameters.raft.election_timeout.max.0;
    let lasting = whole(Span(rng.duration(election, election * 5 / 4)));
    let begins = rng.duration(LEAD[0], LEAD[1]);

    let failover = if rng.ratio(3, 4) { deposing(&kinds, &scene, lasting, rng) } else { None };
    let first = failover.or_else(|| any_fault(&kinds, &scene, lasting, rng, |_| true).map(Step::Fault));
    let mut steps = Vec::from_iter(first.map(|step| (begins, step)));

    if rng.ratio(1, 3) {
        let after = rng.duration(Duration::ZERO, lasting.0 * 3 / 4);
        let may_hit_masters = rng.ratio(1, 4);
        let is_wanted = |fault: &Fault| may_hit_masters || spares_masters(fault, &scene);

        let second = any_fault(&kinds, &scene, whole(Span(lasting.0 - after)), rng, is_wanted);
        steps.extend(second.map(|fault| (begins + after, Step::Fault(fault))));
    }

    let drawn = with_waits(steps, begins + lasting.0, Step::Wait);
    scenario.spec.steps.iter().cloned().chain(drawn).collect()
}

/// On Kubernetes a worker may share its node with a master, so only a fault of its process is sure to spare them.
fn spares_masters(fault: &Fault, scene: &Scene) -> bool {
    let hits_process = matches!(fault, Fault::Kill(_) | Fault::Terminate(_) | Fault::Freeze(_) | Fault::DeletePod(_));
    matches!(scene.role(fault.target()), Some(Role::Worker | Role::Fuse)) && (hits_process || !scene.on_kubernetes())
}

fn any_fault(
    kinds: &[&str],
    scene: &Scene,
    lasting: Span,
    rng: &mut Stream,
    is_wanted: impl Fn(&Fault) -> bool,
) -> Option<Fault> {
    let mut draw = || Fault::draw(rng.pick(kinds)?, scene, rng, lasting);
    (0..ATTEMPTS).find_map(|_| draw().filter(&is_wanted))
}

/// A fault of the leader. Half of them come at one of its calls.
fn deposing(kinds: &[&str], scene: &Scene, lasting: Span, rng: &mut Stream) -> Option<Step> {
    let deposes = |name: &&str| StepKind::named(name).is_some_and(|kind| kind.properties.deposes_leader);
    let kinds = Vec::from_iter(kinds.iter().copied().filter(deposes));
    let leader = Target::Leader.into();

    let fault = match any_fault(&kinds, scene, lasting, rng, |_| true)? {
        Fault::Partition(_) => {
            let to = Target::Masters.into();
            Fault::Partition(Partition { from: leader, to, direction: direction(rng), lasting: Some(lasting) })
        }
        other => tolerated::aimed_at(&other, &leader)?,
    };
    if rng.ratio(1, 2) {
        return Some(Step::Fault(fault));
    }

    let says = String::from(*rng.pick(&CALLS)?);
    Some(Step::Moment(Moment::new(says, Some(Target::Leader.into()), lasting, Some(fault.into()))))
}
