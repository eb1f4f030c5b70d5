//! A test's storms: the harness's generator draws them as a plan, or a plan file gives them.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use super::Sim;
use super::course::{Carrier, Course, Resolver, StepResult, end_within};
use super::dependencies::Restarts;
use super::enumerated::Enumerated;
use super::own_steps::Written;
use super::replicas::{self, Timed};
use super::shapes::{Cast, Role, Shapes};
use super::step::{Act, Damage, Detail, Moment, Planned};
use super::styles::{Drawing, SLOW_CPU};
use super::tally::StormTally;
use crate::base::{Seed, SimTime, Stream};
use crate::harness::search::probe::Probe;
use crate::harness::storm::{Generator, with_waits};
use crate::harness::value::Span;
use crate::harness::variation::{Branch, Faults};

/// The generator's times are made for a storm of so many seconds, and scaled from there.
const NOMINAL: u32 = 120;

/// Picks a fault's targets again at injection, if the set of hosts has changed since it was drawn.
pub(super) type Aim = Rc<dyn Fn(&Sim, &mut Act, &mut Stream)>;
/// Draws a fault of a kind.
pub type Draw<'a> = &'a dyn Fn(&str, &mut Stream, Span) -> Option<Act>;

pub(super) struct Storm<'a> {
    pub kinds: &'a [&'static str],
    /// The kinds that the user has ruled out. No drawn fault is turned into one of them.
    pub left_out: &'a [&'a str],
    pub lasts: Duration,
    pub density: u32,
    pub draw: Draw<'a>,
    pub aim: Aim,
    pub carrier: Option<Carrier>,
    /// Whether it hits pods, which have no host before their first container starts.
    pub on_pods: bool,
    /// Without it, the storm is dense, and has only single faults.
    pub cast: Option<Cast>,
}

/// The storms of a test.
#[derive(Default)]
pub(crate) struct Storms {
    /// The plan to follow in place of the seed's storms.
    pub replay: Option<Vec<Planned>>,
    /// Written steps that come before those of the first drawn storm.
    pub opening: Vec<Planned>,
    /// The faults of that storm are drawn for this long at most.
    pub drawn_for: Option<Duration>,
    /// In place of the rate that the seed draws.
    pub faults_per_minute: Option<u32>,
    /// Whether the drawn faults hit only a minority of the servers.
    pub spares_majority: bool,
    /// Carries out the steps that need the files and programs of an image.
    pub stage: Option<Carrier>,
    /// Turns a role or a pattern into a host.
    pub resolver: Option<Resolver>,
    /// The kinds that every storm draws beside its own.
    pub more_kinds: Vec<&'static str>,
    /// The kinds that the user has asked drawn storms for. Each must act in some run.
    pub named_kinds: BTreeSet<String>,
    /// The roles that storms aim at, and the commands that they draw.
    pub roles: Vec<Role>,
    pub commands: Vec<Act>,
    /// Tells the servers that storms treat as clients.
    pub spared: Option<Spared>,
    /// Tells the servers that the user only depends on.
    pub dependencies: Option<Spared>,
    /// The kinds that the user has ruled out. No fault of a dependency is replaced by one of them.
    pub unwanted_kinds: Vec<String>,
    /// Tells the servers of which the next full storm may take the disk of one.
    pub may_lose_disk: Option<Spared>,
    /// Whether a Rust test has asked for that, so that some seed must show it.
    pub must_lose_disk: bool,
    /// The steps that the test has written itself, by their places.
    pub own_steps: BTreeMap<usize, Written>,
    /// Tells the servers that may exit while a fault holds one of their peers down. Without it, all may.
    pub may_exit_after_peer: Option<Spared>,
    /// The steps of the storms so far. Those that have struck name the hosts that they hit.
    pub steps: Vec<Planned>,
    pub tally: StormTally,
    /// When each of those steps comes.
    pub times: Vec<Duration>,
    /// What became of each of those steps.
    pub results: Vec<StepResult>,
    /// Changes the seed's storms.
    pub variation: Vec<Branch>,
    /// In a hunt with a corpus.
    pub probe: Option<Probe>,
    /// In a calm run and in a try.
    pub enumerated: Option<Enumerated>,
    /// When a moment's `check_after` ends the load, and whether it has.
    pub early_end: Option<Duration>,
    pub has_ended_early: bool,
    /// How many storms have begun.
    pub(super) count: u64,
    /// From the start of the first storm to the end of the last: plan time passes then.
    span: Option<(Duration, Duration)>,
}

/// Whether storms leave the server with this name alone.
pub type Spared = Rc<dyn Fn(&str) -> bool>;

impl Storms {
    pub(super) fn spares(&self, server: &str) -> bool {
        self.spared.as_ref().is_some_and(|spared| spared(server))
    }

    /// Adds a step that comes at this time, and returns its place.
    pub(super) fn add(&mut self, step: Planned, at: Duration) -> usize {
        self.steps.push(step);
        self.times.push(at);
        self.results.push(StepResult::default());
        self.steps.len() - 1
    }
}

impl Sim {
    pub(super) fn start_storm(&self, storm: Storm<'_>) {
        let Storm { kinds, left_out, lasts, density, draw, aim, carrier, on_pods, cast } = storm;
        let mut storms = self.storms.borrow_mut();
        let mut steps = Vec::new();
        if storms.count > 0 {
            steps.push(Planned::NextStorm);
        }

        let (first_began, until) = storms.span.unwrap_or((self.now(), self.now()));
        let end = until.max(self.now() + lasts);
        storms.span = Some((first_began, end));
        if let Some(probe) = &storms.probe {
            probe.wait(SimTime::ZERO + until, end - until);
            probe.calm(SimTime::ZERO + end);
        }

        let servers = cast.as_ref().map(|cast| cast.servers.clone());
        let exposed = cast.as_ref().map(|cast| cast.exposed.clone()).unwrap_or_default();
        let may_lose_disk = storms.may_lose_disk.take_if(|_| cast.is_some());
        let written;
        let mut aimed_again = BTreeSet::new();
        if let Some(plan) = &storms.replay {
            let mut each = plan.split(|step| matches!(step, Planned::NextStorm));
            steps.extend_from_slice(each.nth(storms.count as usize).unwrap_or_default());
            written = steps.len();
        } else {
            steps.append(&mut storms.opening);
            written = steps.len();

            let opening: Duration = steps.iter().map(Planned::wait).sum();
            let lasting = lasts.saturating_sub(opening).min(storms.drawn_for.unwrap_or(lasts));
            let seed: Seed = self.seed.fork("storm", storms.count);
            let mut kinds = kinds.to_vec();
            if cast.is_some() {
                kinds.extend(Vec::from_iter(storms.more_kinds.iter().filter(|kind| !kinds.contains(kind))));
            }
            // Only guests and executables make system calls.
            kinds.retain(|kind| *kind != SLOW_CPU || self.reporter.has_processors());

            let draw: Draw<'_> = &|kind, rng, lasting| {
                let detail = match kind {
                    "flip_bit" => Detail::FlipBit(Damage::default()),
                    "truncate" => Detail::Truncate(Damage::default()),
                    "out_of_memory" => Detail::OutOfMemory {},
                    "new_address" => Detail::NewAddress {},
                    "silent_kill" => Detail::SilentKill {},
                    "service_fails" => return storms.draw_failing_service(&exposed, rng, lasting),
                    "restore_volumes" => Detail::RestoreVolumes { name: None },
                    _ => return draw(kind, rng, lasting),
                };
                // These have the same targets as any other fault of a disk.
                let lasts = detail.kind().lasts.is_some();
                Some(Act::new(detail, draw("disk_stall", rng, lasting)?.target, lasts.then_some(lasting)))
            };
            let generator = Generator {
                seed,
                lasting,
                kinds: &kinds,
                second: lasting / NOMINAL,
                density,
                stretch: 1,
                brief: false,
            };
            let drawing = Drawing {
                is_full: cast.is_some(),
                shapes: Shapes { draw, cast: &cast.unwrap_or_default(), roles: &storms.roles },
                faults_per_minute: storms.faults_per_minute,
                commands: &storms.commands,
            };

            let mut faults = varied(&generator, &drawing, &storms.variation, self.now() - first_began + opening);

            // The usual failures of an application's dependencies have a refusal already.
            let has_replicas = exposed.len() > 1 && storms.dependencies.is_none();
            if has_replicas && storms.faults_per_minute.is_none() && replicas::may_refuse(&kinds, left_out) {
                replicas::refuse_some(&mut faults, on_pods, &mut seed.stream("refusals", 0));
            }
            if let Some(may_lose_disk) = may_lose_disk {
                let losers = Vec::from_iter(exposed.iter().filter(|server| may_lose_disk(server)).cloned());
                faults.extend(replicas::lose_disk(&losers, lasting, &mut seed.stream("lost disk", 0)));
            }

            let mut restarts = Restarts::new(&storms, &exposed, seed.stream("restarts", 0));
            for (mut step, keeps_targets) in plan(faults, lasting) {
                if let Planned::Act(act) = &mut step {
                    restarts.redirect(&storms, act);
                    if !storms.spare_dependency(act, on_pods) {
                        continue;
                    }
                }
                if !keeps_targets {
                    aimed_again.insert(storms.steps.len() + steps.len());
                }
                steps.push(step);
            }
        }
        storms.count += 1;

        let first = storms.steps.len();
        let mut at = Duration::ZERO;
        for mut step in steps {
            // A plan that was shrunk or edited must end with the storm too: the test relies on that.
            if let Planned::Act(act) = &mut step {
                end_within(act, lasts.saturating_sub(at));
            }
            let due = self.now() + at;

            match &step {
                Planned::Wait(span) => at += span.0,
                Planned::NextStorm | Planned::Moment(Moment { then: None, .. }) => {}
                _ => storms.tally.planned += u64::from(at <= lasts),
            }
            storms.add(step, due);
        }

        let end = storms.steps.len();
        for result in &mut storms.results[first + written..] {
            result.is_drawn = true;
        }
        let has_delay = |step: &Planned| matches!(step, Planned::Moment(Moment { delay: Some(_), .. }));
        if storms.steps[first..].iter().any(has_delay) {
            self.reporter.keep_watching();
        }
        drop(storms);
        let ends = self.now() + lasts;
        let course = Rc::new(Course { aim, carrier, on_pods, ends, end, aimed_again, last_step_at: Cell::new(None) });
        self.begin_enumerated(&course, first, kinds, servers);
        self.schedule(&course, first);
    }
}

/// The faults of a storm that begins at the plan time `before`.
fn varied(generator: &Generator<'_>, faults: &Drawing<'_>, variation: &[Branch], before: Duration) -> Timed {
    let mut timed = faults.draw(generator);
    // These plans have no triggers: the fault comes at the first whole millisecond after its event.
    let later = |branch: &Branch| Branch { at: Span(branch.at.0 + Duration::from_millis(1)), ..branch.clone() };
    generator.vary(&mut timed, &variation.iter().map(later).collect::<Vec<_>>(), before, faults);
    timed
}

/// The steps of a storm, each with whether it keeps its targets. Every fault ends within the storm.
fn plan(mut timed: Timed, lasting: Duration) -> Vec<(Planned, bool)> {
    timed.sort_by_key(|(at, _)| *at);

    let mut steps = Vec::new();
    for (at, episode) in timed {
        for mut act in episode.acts {
            end_within(&mut act, Duration::from_millis(lasting.saturating_sub(at).as_millis() as u64));
            steps.push((at, (Planned::Act(act), episode.keeps_targets)));
        }
    }
    with_waits(steps, Duration::ZERO, |time| (Planned::Wait(time), true))
}
