//! When faults strike: each kind comes by itself, at its own pace, and some times are quiet. Commands come likewise.

use std::time::Duration;

use super::scene::Scene;
use super::tolerated::Minority;
use super::{chance, fencing, volumes};
use crate::base::{Seed, Stream};
use crate::sim::scenario::storm::Storm;
use crate::sim::scenario::{Fault, Moment, Role, Run, Scenario, Span, Step, Targets};

/// Mean time between two faults of one kind.
const PACES: [u64; 4] = [5, 12, 30, 60];
/// How many times slower whole storms are: in most of them a majority of masters must still be able to work now and then.
const SLOWER: [u32; 4] = [1, 2, 4, 8];
/// Quiet times of a storm, at most.
const CALMS: u64 = 2;
/// A fault lasts between 2 to these powers of milliseconds: from 32 ms to a minute, short as often as long.
const LASTS: (u64, u64) = (5, 15);
/// The greatest power in a storm that is long itself: up to nine minutes.
const LASTS_LONG: u64 = 18;

/// After one fault in so many the power fails, within 2 to these powers of milliseconds.
const SECOND: u64 = 10;
const SECOND_AFTER: std::ops::RangeInclusive<u64> = 3..=13;
const POWER_LOSS: &str = "power_loss";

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
    let slower = chance(seed, "slower", 0).pick(&SLOWER).copied().unwrap_or(1) * if long { super::LONG.1 } else { 1 };
    for kind in super::names().filter(|kind| on(storm, kind, seed)) {
        for (number, at) in (1..).zip(times(&mut chance(seed, kind, 0), slower, storm.lasting.0)) {
            // Each fault has chance of its own: what one of them draws moves no other.
            let mut own = chance(seed, kind, number);
            let lasting = Span(lasts(&mut own, long));
            let Some(fault) = Fault::draw(kind, &scene, &mut own, lasting).and_then(confine) else { continue };
            told.push((at, aimed(fault, &scene, &mut chance(seed, &format!("moment {kind}"), number))));
            let again = soon_after(storm, &scene, &mut chance(seed, &format!("soon after {kind}"), number));
            told.extend(
                again
                    .and_then(|(wait, fault)| Some((at + wait, Step::Fault(confine(fault)?))))
                    .filter(|(at, _)| *at < storm.lasting.0),
            );
        }
    }
    if let Some((at, faults)) = fencing::draw(&scene, storm.lasting.0, &mut chance(seed, "fencing", 0)) {
        let faults = faults.into_iter().filter(|fault| allowed(storm, fault.name()) && minority.is_none());
        told.extend(faults.map(|fault| (at, Step::Fault(fault))));
    }
    let calms = calms(storm, seed);
    told.retain(|(at, _)| !calms.iter().any(|(from, until)| (*from..*until).contains(at)));
    let mut struck: Vec<Duration> = told.iter().map(|(at, _)| *at).collect();
    struck.sort_unstable();
    let masters = scenario.runtime.flavor().master(&scenario.runtime.metadata().name);
    let spares_masters = |step: &Step| minority.is_none() || !step.to_string().contains(&masters);
    told.extend(typed(storm, &struck, seed).into_iter().filter(|(_, step)| spares_masters(step)));
    if storm.faults.is_empty() && minority.is_none() {
        told.extend(volumes::draw(scenario, storm.lasting.0, &mut chance(seed, "volumes", 0)));
    }
    told.sort_by_key(|(at, _)| *at);
    let is_early = |(at, step): &(Duration, Step)| *at < EARLY && matches!(step, Step::Moment(_));
    let (early, told): (Vec<_>, Vec<_>) = told.into_iter().partition(is_early);
    let early = early.into_iter().map(|(_, step)| step);
    early.chain(scenario.spec.steps.iter().cloned()).chain(in_turn(told, storm.lasting.0)).collect()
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
        for (at, line) in times(&mut dice, 1, storm.lasting.0).into_iter().zip(lines.iter().cycle()) {
            let before = struck.iter().rfind(|struck| **struck < at).filter(|_| dice.ratio(1, PROMPTED));
            let soon = before.map(|struck| *struck + Duration::from_millis(1 << dice.range(PROMPTED_AFTER)));
            last = soon.map_or(at, |soon| soon.min(at)).max(last);
            told.push((last, Step::Run(Run::new(line.clone()))));
        }
    }
    told
}

/// When something comes that has a pace of its own, `slower` times slower.
fn times(dice: &mut Stream, slower: u32, end: Duration) -> Vec<Duration> {
    let pace = Duration::from_secs(dice.pick(&PACES).copied().unwrap_or(PACES[0])) * slower;
    let mut times = Vec::new();
    let mut at = dice.duration(Duration::ZERO, pace * 2);
    while at < end {
        times.push(at);
        at += dice.duration(Duration::from_millis(1), pace * 2);
    }
    times
}

/// Swarm testing (Groce et al. 2012): of all kinds a random part is on, for what is always there hides what comes of its
/// absence. One is on in any case.
fn on(storm: &Storm, name: &str, seed: Seed) -> bool {
    let may: Vec<&str> = super::names().filter(|name| allowed(storm, name)).collect();
    let surely = chance(seed, "surely", 0).pick(&may).copied();
    allowed(storm, name) && (surely == Some(name) || chance(seed, &format!("swarm {name}"), 0).ratio(1, 3))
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

/// Now and then the power fails right after: whoever begins anew has taken over what may not be durable, and has told others of it.
fn soon_after(storm: &Storm, scene: &Scene, dice: &mut Stream) -> Option<(Duration, Fault)> {
    if !allowed(storm, POWER_LOSS) || !dice.ratio(1, SECOND) {
        return None;
    }
    let wait = Duration::from_millis(1 << dice.range(SECOND_AFTER));
    let dark = Span::millis(dice.range(50..=900));
    Some((wait, Fault::draw(POWER_LOSS, scene, dice, dark)?))
}

fn allowed(storm: &Storm, name: &str) -> bool {
    storm.faults.is_empty() || storm.faults.iter().any(|wanted| wanted == name)
}

/// How long one fault lasts.
fn lasts(dice: &mut Stream, long: bool) -> Duration {
    let power = dice.range(LASTS.0..=if long { LASTS_LONG } else { LASTS.1 });
    Duration::from_millis(dice.range(1 << power..=2 << power))
}

/// Times in which no fault begins.
fn calms(storm: &Storm, seed: Seed) -> Vec<(Duration, Duration)> {
    let mut dice = chance(seed, "calms", 0);
    let count = dice.range(0..=CALMS);
    let calm = |_| {
        let from = dice.duration(Duration::ZERO, storm.lasting.0);
        (from, from + dice.duration(Duration::ZERO, storm.lasting.0 / 3))
    };
    (0..count).map(calm).collect()
}

/// What happens at its times, one after the other.
fn in_turn(told: Vec<(Duration, Step)>, end: Duration) -> Vec<Step> {
    let (mut steps, mut now) = (Vec::new(), Duration::ZERO);
    let mut wait = |steps: &mut Vec<Step>, until: Duration| {
        // Whole milliseconds read better, and no two faults need less between them.
        let gap = Duration::from_millis((until.saturating_sub(now)).as_millis() as u64);
        if !gap.is_zero() {
            steps.push(Step::Wait(Span(gap)));
            now += gap;
        }
    };
    for (at, step) in told {
        wait(&mut steps, at);
        steps.push(step);
    }
    wait(&mut steps, end);
    steps
}
