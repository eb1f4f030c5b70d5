//! How many faults a storm has, and when.
//!
//! Most seeds get a *sparse* storm: one to three faults that last long enough for the peers to react, in a system that
//! works otherwise. The others get a *dense* one, whose many short faults hit narrow windows, or a *series of crashes*,
//! which tries one recovery after another.

use std::time::Duration;

use super::at_disk_call::draw_calls;
use super::replicas::Timed;
use super::shapes::{Episode, Shapes};
use super::step::{Act, Detail, DiskCall};
use crate::base::Stream;
use crate::harness::step_kinds::{StepKind, Weight, is_crash};
use crate::harness::storm::Generator;
use crate::harness::value::Span;
use crate::harness::variation::{Faults, Trigger};

const CLOCK_STEP: &str = "clock_step";
pub(super) const SLOW_CPU: &str = "slow_cpu";

/// Of ten seeds, so many get a sparse storm.
const SPARSE_IN_TEN: u64 = 6;
/// A sparse storm has at most so many faults.
const MOST_SPARSE: u64 = 3;
/// Of the sparse storms that have room for another fault, one in so many tries to add a relapse.
const SPARSE_PER_RELAPSE: u64 = 2;
/// One crash in so many hits many servers at once, in a sparse storm and in a dense one.
const CRASHES_PER_OUTAGE: [u64; 2] = [4, 16];
/// A lone server has no peers that react to a long fault, so one in so many of its sparse storms is a series of crashes.
const SPARSE_PER_SERIES: u64 = 2;
/// Of the dense storms on servers with peers, one in so many is a series of crashes.
const DENSE_PER_SERIES: u64 = 4;
/// How many crashes a series has.
const SERIES_LENGTH: std::ops::RangeInclusive<u64> = 8..=32;

/// Draws the faults of a storm.
pub(super) struct Drawing<'a> {
    pub shapes: Shapes<'a>,
    /// Whether it has the styles and the shapes. `Sim::storm` has only single faults, and is always dense.
    pub is_full: bool,
    pub faults_per_minute: Option<u32>,
    /// The scenario's own commands.
    pub commands: &'a [Act],
}

/// How likely a storm is to take a kind. A form such as `isolate` has the least weight, beside that of its kind.
fn weight(kind: &str, has_peers: bool) -> usize {
    match StepKind::named(kind).map(|kind| kind.properties.weight) {
        Some(Weight::Share { with_peers, .. }) if has_peers => with_peers,
        Some(Weight::Share { alone, .. }) => alone,
        Some(Weight::Condition) | None => 1,
    }
}

fn is_condition(kind: &str) -> bool {
    StepKind::named(kind).is_some_and(|kind| kind.properties.weight == Weight::Condition)
}

/// A time from `shortest` to `longest`, with each order of magnitude equally likely.
fn spread(rng: &mut Stream, shortest: Duration, longest: Duration) -> Duration {
    let shortest = shortest.max(Duration::from_millis(1));
    let doublings = (longest.as_millis() / shortest.as_millis()).max(1).ilog2().max(1);
    let least = shortest * (1 << rng.below(doublings.into()));

    Duration::from_millis(rng.duration(least, 2 * least).as_millis() as u64)
}

/// Most timers run while a system recovers, so most steps of clocks come soon after the end of another fault.
fn time_of_clock_step(faults: &Timed, whole: Duration, rng: &mut Stream) -> Duration {
    let ends = faults.iter().filter_map(|(at, episode)| Some(*at + episode.acts.first()?.lasting?.0));
    let end = rng.pick(&Vec::from_iter(ends.filter(|end| *end < whole))).copied();

    match end.map(|end| end + rng.duration(Duration::ZERO, whole / 6)) {
        Some(at) if at < whole && rng.ratio(3, 4) => at,
        _ => rng.duration(Duration::ZERO, whole),
    }
}

/// Lets a kill or a power loss wait for calls of its target's disk. Any other fault stays as it is.
fn wait_for_disk_calls(act: &mut Act, only: Option<DiskCall>, rng: &mut Stream) {
    let calls = draw_calls(rng);
    let detail = match act.kind.name {
        "kill" => Detail::KillAtDiskCall { calls, only },
        "power_loss" => Detail::PowerLossAtDiskCall { calls, only },
        _ => return,
    };
    *act = Act::new(detail, act.target.clone(), act.lasting);
}

impl Drawing<'_> {
    fn one(&self, kind: &str, rng: &mut Stream, lasting: Span, is_sparse: bool) -> Option<Episode> {
        if !self.is_full || self.faults_per_minute.is_some() {
            return self.shapes.aimed(kind, rng, lasting);
        }
        let mut episode = self.shapes.shaped(kind, rng, lasting, CRASHES_PER_OUTAGE[usize::from(!is_sparse)])?;

        // At a random time, a crash seldom falls between two calls of an update. A cluster carries out its own crashes.
        if let [act] = &mut episode.acts[..]
            && !self.shapes.is_on_pods()
            && rng.ratio(1, 2)
        {
            // A program that writes many temporary files would hide its commits among them.
            let only = rng.ratio(1, 2).then_some(DiskCall::Sync);
            wait_for_disk_calls(act, only, rng);
        }
        Some(episode)
    }

    /// Crashes of one kind at even distances, most of them right after a sync. A recovery is right only if it copes with
    /// the state after each commit, and no other kind of fault ends the run before it has met many of those states.
    fn series_of_crashes(&self, generator: &Generator<'_>) -> Timed {
        let rng = &mut generator.seed.stream("series", 0);
        let kinds = Vec::from_iter(generator.kinds.iter().filter(|kind| is_crash(kind)));
        let Some(kind) = rng.pick(&kinds) else { return self.dense_with_favourite(generator) };

        let count = rng.range(SERIES_LENGTH) as u32;
        let period = generator.lasting / count;

        let mut timed = Vec::new();
        for index in 0..count {
            let at = period * index + rng.duration(Duration::ZERO, period / 2);
            let lasting = Span(spread(rng, period / 64, period / 4));
            let Some(mut episode) = self.shapes.aimed(kind, rng, lasting) else { continue };

            let only = rng.ratio(3, 4).then_some(DiskCall::Sync);
            wait_for_disk_calls(&mut episode.acts[0], only, rng);
            timed.push((at, episode));
        }
        timed
    }

    fn weighted_kind(&self, kinds: &[&'static str], rng: &mut Stream) -> Option<&'static str> {
        let has_peers = self.shapes.cast.servers.len() > 1;
        let weighted = kinds.iter().flat_map(|kind| std::iter::repeat_n(*kind, weight(kind, has_peers)));
        rng.pick(&Vec::from_iter(weighted)).copied()
    }

    /// The generator's own subset of the kinds, in which each is equally likely, and one kind by its weight.
    fn dense_with_favourite(&self, generator: &Generator<'_>) -> Timed {
        let seed = generator.seed.fork("favourite", 0);
        let favourite = Vec::from_iter(self.weighted_kind(generator.kinds, &mut seed.stream("kind", 0)));

        let mut timed = self.dense(generator);
        timed.extend(self.dense(&Generator { seed, kinds: &favourite, ..*generator }));
        timed
    }

    fn dense(&self, generator: &Generator<'_>) -> Timed {
        let mut drawn = generator.faults(|kind, rng, lasting| self.one(kind, rng, lasting, false));

        // The generator lets a power loss follow other faults. A seed that has left that kind out must have none.
        let has_power_losses = drawn.iter().any(|one| one.place.is_some_and(|(kind, _)| kind == "power_loss"));
        drawn.retain(|one| one.place.is_some() || has_power_losses || !self.is_full);

        let calms = generator.calms();
        drawn.retain(|one| !calms.iter().any(|calm| calm.contains(&one.at)));
        drawn.into_iter().map(|one| (one.at, one.fault)).collect()
    }

    /// A sample of a storm that is dense enough, so that the seed still decides the mix of kinds.
    fn sample(&self, generator: &Generator<'_>, count: usize) -> Timed {
        const DOUBLINGS: u32 = 20;

        let mut faults = Vec::new();
        for doubling in 0..DOUBLINGS {
            faults = self.dense(&Generator { density: generator.density << doubling, ..*generator });
            if faults.len() >= count {
                break;
            }
        }

        generator.seed.stream("sample", 0).shuffle(&mut faults);
        faults.truncate(count);
        faults
    }

    /// `anchors` are the times of the commands, right after which a fault is most likely to do harm.
    fn sparse(&self, generator: &Generator<'_>, anchors: &[Duration]) -> Timed {
        let whole = generator.lasting;
        let rng = &mut generator.seed.stream("sparse", 0);

        let own_kinds = Vec::from_iter((0..rng.range(1..=3)).filter_map(|_| self.weighted_kind(generator.kinds, rng)));

        let mut anchors = anchors.to_vec();
        let mut timed = Vec::new();
        for _ in 0..rng.range(1..=MOST_SPARSE) {
            let Some(kind) = rng.pick(&own_kinds) else { break };

            let after_anchor = rng.pick(&anchors).map(|anchor| *anchor + spread(rng, whole / 4000, whole / 8));
            let at = match after_anchor {
                Some(at) if at < whole && rng.ratio(1, 2) => at,
                _ => rng.duration(Duration::ZERO, whole * 9 / 10),
            };
            // No peer reacts to the crash of a lone server, and a server that is down takes no other fault.
            let is_lone_crash = self.shapes.cast.servers.len() == 1 && is_crash(kind);
            let lasting = if is_lone_crash || rng.ratio(1, 5) {
                spread(rng, whole / 1000, whole / 16)
            } else if rng.ratio(1, 4) {
                // The checks then meet the recovery.
                whole - at
            } else {
                spread(rng, whole / 14, whole * 2 / 3)
            };

            timed.extend(self.one(kind, rng, Span(lasting), true).map(|episode| (at, episode)));
            anchors.extend([at, at + lasting]);
        }

        let relapse = self.relapse(&timed, generator);
        timed.extend(relapse);
        timed
    }

    /// A crash of a server soon after its return from one of these faults. While it catches up, it truncates its log or
    /// installs a snapshot, and only its next start reads what that has left on its disk.
    fn relapse(&self, faults: &Timed, generator: &Generator<'_>) -> Option<(Duration, Episode)> {
        let whole = generator.lasting;
        let rng = &mut generator.seed.stream("relapse", 0);
        let has_peers = self.shapes.cast.servers.len() > 1;
        if !has_peers || faults.len() >= MOST_SPARSE as usize || !rng.ratio(1, SPARSE_PER_RELAPSE) {
            return None;
        }

        let (began, episode) = rng.pick(faults)?;
        let first = episode.acts.first()?;
        let at = *began + first.lasting?.0 + spread(rng, whole / 64, whole / 4);
        if at >= whole * 9 / 10 {
            return None;
        }

        // The role has moved on by then, so one of its hosts stands in for its earlier holder.
        let role = self.shapes.roles.iter().find(|role| role.name == first.target);
        let target = role.map_or(Some(&first.target), |role| rng.pick(&role.hosts))?;
        let kind = rng.pick(&Vec::from_iter(generator.kinds.iter().copied().filter(|kind| is_crash(kind)))).copied()?;
        let lasting = Span(spread(rng, whole / 1000, whole / 16));

        let crash = Act::draw(kind, target.clone(), |_, _| None, lasting, rng)?;
        let may_be_hit = self.shapes.cast.exposed.contains(target) && !self.shapes.is_on_pods();
        may_be_hit.then(|| (at, Episode::fixed(vec![crash])))
    }

    fn drawn_commands(&self, generator: &Generator<'_>) -> Timed {
        let rng = &mut generator.seed.stream("commands", 0);

        let mut timed = Vec::new();
        for _ in 0..rng.range(0..=3) {
            let Some(command) = rng.pick(self.commands) else { break };
            timed.push((
                rng.duration(Duration::ZERO, generator.lasting * 9 / 10),
                Episode::fixed(vec![command.clone()]),
            ));
        }
        timed
    }
}

impl Faults<Episode> for Drawing<'_> {
    fn draw(&self, generator: &Generator<'_>) -> Timed {
        // A wrong clock and a slow host are conditions, under which the other faults come.
        let frequent_kinds = Vec::from_iter(generator.kinds.iter().copied().filter(|kind| !is_condition(kind)));
        let frequent = Generator { kinds: &frequent_kinds, ..*generator };
        if generator.lasting.is_zero() || generator.brief {
            return self.dense(&frequent);
        }

        let rng = &mut generator.seed.stream("style", 0);
        let is_sparse = self.is_full && self.faults_per_minute.is_none() && rng.ratio(SPARSE_IN_TEN, 10);

        // The kubelet waits ever longer before it restarts a container, so a series would mostly hit pods that are down.
        let has_peers = self.shapes.cast.servers.len() > 1;
        let mut series = generator.seed.stream("is series", 0);
        let is_series = match (has_peers, is_sparse) {
            _ if !self.is_full || self.shapes.is_on_pods() => false,
            (false, true) => series.ratio(1, SPARSE_PER_SERIES),
            (true, false) => series.ratio(1, DENSE_PER_SERIES),
            _ => false,
        };

        let mut timed = self.drawn_commands(generator);
        let anchors = Vec::from_iter(timed.iter().map(|(at, _)| *at));
        timed.extend(match self.faults_per_minute {
            Some(rate) => self.sample(&frequent, (generator.lasting * rate).as_millis().div_ceil(60_000) as usize),
            None if is_series => self.series_of_crashes(&frequent),
            None if is_sparse => self.sparse(&frequent, &anchors),
            None if self.is_full => self.dense_with_favourite(&frequent),
            None => self.dense(&frequent),
        });

        let is_alone = frequent_kinds.is_empty();
        let adds_step = generator.kinds.contains(&CLOCK_STEP) && (is_alone || rng.ratio(1, 2));
        let adds_slowness =
            generator.kinds.contains(&SLOW_CPU) && (is_alone || self.faults_per_minute.is_none() && rng.ratio(1, 4));

        if adds_step {
            let at = time_of_clock_step(&timed, generator.lasting, rng);
            timed.extend(self.shapes.clock_step(rng).map(|episode| (at, episode)));
        }
        if adds_slowness {
            timed.extend(self.shapes.slow_cpu(rng, Span(generator.lasting)).map(|episode| (Duration::ZERO, episode)));
        }
        timed
    }

    fn at(&self, trigger: &Trigger, kind: &str, rng: &mut Stream, lasting: Span) -> Option<(Episode, bool)> {
        let act = (self.shapes.draw)(kind, rng, lasting)?;
        let hits = act.target == trigger.host;
        Some((Episode::single(act), hits))
    }
}

#[cfg(test)]
mod tests;
