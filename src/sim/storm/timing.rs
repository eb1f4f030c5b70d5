//! The steps of a storm on the cache: the generator's faults, some of them tied to a trigger, and commands.

use std::time::Duration;

use super::scene::Scene;
use super::tolerated::Minority;
use super::{chance, fencing, operations, volumes};
use crate::base::{Seed, Stream};
use crate::harness::storm::{Drawn, Generator, arrivals, with_waits};
use crate::sim::scenario::storm::Storm;
use crate::sim::scenario::{Fault, Moment, Role, Run, Scenario, Span, Step, Targets};

const SECOND: Duration = Duration::from_secs(1);

/// One fault in so many strikes where it hurts.
const AIMED: u64 = 3;
/// How long it waits for that, while all else goes on.
const AIMED_WITHIN: Span = Span::secs(30);
/// Faults that wait from the storm's first seconds on do so before the file's own steps: what these set up is hit in the middle.
const EARLY: Duration = Duration::from_secs(20);
/// Whom a fault hits, whose moment it waits for, and what the trace says of that. Bugs of durability and of elections are between a write
/// and its sync, a sync and its answer, a rename and the sync of its directory, in a snapshot, at an acknowledgement, and when a master
/// takes office; those of controllers are where half of something stands.
const MOMENTS: [(Role, Role, &[&str]); 8] = [
    (
        Role::Master,
        Role::Master,
        &[
            "disk write *.journal",
            "disk sync *.journal",
            "disk write */snapshots/",
            "disk rename */snapshots/",
            "primary master",
        ],
    ),
    (Role::Worker, Role::Worker, &["disk write */tmp/", "disk rename */blocks/", "registered leader"]),
    (Role::Fuse, Role::Fuse, &["ends: done", "ends: file"]),
    (Role::Fuse, Role::Master, &["disk write *.journal"]),
    (Role::Node, Role::Node, &["boot p*/"]),
    (Role::Node, Role::Control, &["create pod="]),
    (Role::Node, Role::Master, &["disk write *.journal", "disk write */snapshots/"]),
    (Role::Control, Role::Control, &["create pod="]),
];

/// The same where masters share a journal: they write it over connections that they make for each time.
const SHARED: [(Role, Role, &[&str]); 2] = [
    (Role::Master, Role::Master, &["net connected", "net syn", "primary master"]),
    (Role::ZooKeeper, Role::Master, &["net connected", "primary master"]),
];

/// One command in so many is typed because something just happened, within 2 to these powers of milliseconds.
const PROMPTED: u64 = 3;
const PROMPTED_AFTER: std::ops::RangeInclusive<u64> = 6..=13;

/// The steps of a storm, those of its file among them: faults with the waits between them, in order of time. In a `long` one as many come,
/// and may last long too: what is given up after minutes needs minutes in which little else happens.
pub fn steps(storm: &Storm, scenario: &Scenario, long: bool, seed: Seed) -> Vec<Step> {
    let scene = Scene::of(scenario);
    let mut told: Vec<(Duration, Step)> = Vec::new();
    let minority = Minority::draw(&scene, &scenario.spec, seed);
    let confine = |fault: Fault| match &minority {
        Some(minority) => minority.confine(fault, &scene),
        None => Some(fault),
    };
    let kinds: Vec<&str> = super::names().filter(|kind| allowed(storm, kind)).collect();
    let stretch = if long { super::LONG.1 } else { 1 };
    let generator = Generator { seed, lasting: storm.lasting.0, kinds: &kinds, second: SECOND, density: 1, stretch };
    for Drawn { at, fault, place } in
        generator.faults(|kind, rng, lasting| confine(Fault::draw(kind, &scene, rng, lasting)?))
    {
        let step = match place {
            Some((kind, number)) => aimed(fault, &scene, &mut chance(seed, &format!("moment {kind}"), number)),
            None => Step::Fault(fault),
        };
        told.push((at, step));
    }
    if let Some((at, faults)) = fencing::draw(&scene, storm.lasting.0, &mut chance(seed, "fencing", 0)) {
        let faults = faults.into_iter().filter(|fault| allowed(storm, fault.name()) && minority.is_none());
        told.extend(faults.map(|fault| (at, Step::Fault(fault))));
    }
    let calms = generator.calms();
    told.retain(|(at, _)| !calms.iter().any(|calm| calm.contains(at)));
    let mut struck: Vec<Duration> = told.iter().map(|(at, _)| *at).collect();
    struck.sort_unstable();
    let masters = scenario.runtime.flavor().master(&scenario.runtime.metadata().name);
    let spares_masters = |step: &Step| minority.is_none() || !step.to_string().contains(&masters);
    told.extend(typed(storm, &struck, seed).into_iter().filter(|(_, step)| spares_masters(step)));
    if storm.faults.is_empty() && minority.is_none() {
        told.extend(volumes::draw(scenario, storm.lasting.0, &mut chance(seed, "volumes", 0)));
    }
    if storm.faults.is_empty() {
        let spare = minority.as_ref().map(|minority| &minority.masters);
        told.extend(operations::draw(scenario, spare, storm.lasting.0, &mut chance(seed, "operations", 0)));
    }
    told.sort_by_key(|(at, _)| *at);
    let is_early = |(at, step): &(Duration, Step)| *at < EARLY && matches!(step, Step::Moment(_));
    let (early, told): (Vec<_>, Vec<_>) = told.into_iter().partition(is_early);
    let early = early.into_iter().map(|(_, step)| step);
    early.chain(scenario.spec.steps.iter().cloned()).chain(with_waits(told, storm.lasting.0, Step::Wait)).collect()
}

/// Commands at their times. People go on in quiet times too, and do something when something `struck`.
fn typed(storm: &Storm, struck: &[Duration], seed: Seed) -> Vec<(Duration, Step)> {
    let alone = storm.commands.iter().map(std::slice::from_ref).zip(0..).map(|(line, place)| ("command", place, line));
    let sessions = storm.sessions.iter().map(Vec::as_slice).zip(0..).map(|(lines, place)| ("session", place, lines));
    let mut told = Vec::new();
    for (name, place, lines) in alone.chain(sessions) {
        let mut dice = chance(seed, name, place);
        if !dice.ratio(2, 3) {
            continue;
        }
        let mut last = Duration::ZERO;
        for (at, line) in arrivals(&mut dice, SECOND, storm.lasting.0).into_iter().zip(lines.iter().cycle()) {
            let before = struck.iter().rfind(|struck| **struck < at).filter(|_| dice.ratio(1, PROMPTED));
            let soon = before.map(|struck| *struck + Duration::from_millis(1 << dice.range(PROMPTED_AFTER)));
            last = soon.map_or(at, |soon| soon.min(at)).max(last);
            told.push((last, Step::Run(Run::new(line.clone()))));
        }
    }
    told
}

/// A fault at its time, or at a moment that comes after it: of whom it hits mostly, or anybody's.
fn aimed(fault: Fault, scene: &Scene, dice: &mut Stream) -> Step {
    match dice.ratio(1, AIMED).then(|| moment(&fault, scene, dice)).flatten() {
        Some((says, on)) => {
            Step::Moment(Moment { says: says.into(), on, within: AIMED_WITHIN, then: Some(Box::new(fault)) })
        }
        None => Step::Fault(fault),
    }
}

/// What the trace says then, and where.
fn moment(fault: &Fault, scene: &Scene, dice: &mut Stream) -> Option<(&'static str, Option<Targets>)> {
    let role = scene.role(fault.target()).filter(|_| dice.ratio(2, 3));
    let shared = if scene.shares_journal() { &SHARED[..] } else { &[] };
    let fitting: Vec<_> =
        MOMENTS.iter().chain(shared).filter(|(hit, ..)| role.is_none_or(|role| role == *hit)).collect();
    let (hit, whose, moments) = *dice.pick(&fitting)?;
    let on = (role == Some(*whose) && hit == whose).then(|| fault.target().clone());
    Some((*dice.pick(moments)?, on))
}

fn allowed(storm: &Storm, name: &str) -> bool {
    storm.faults.is_empty() || storm.faults.iter().any(|wanted| wanted == name)
}
