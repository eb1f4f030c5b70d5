//! The steps of a storm on the cache in their order: faults, commands and operations.

use std::time::Duration;

use super::faults::Drawing;
use super::tolerated::Minority;
use super::{
    chance, failovers, features, fencing, lingering, losses, operations, postponed, releases, repeats, restores,
    volumes,
};
use crate::base::{Seed, Stream};
use crate::harness::storm::{Generator, arrivals, with_waits};
use crate::harness::variation::{Branch, Faults};
use crate::scenario::fault::scene::Scene;
use crate::scenario::storm::Storm;
use crate::scenario::{Fault, Run, Scenario, Span, Step};

const SECOND: Duration = Duration::from_secs(1);

/// Faults that wait from the storm's first seconds on do so before the file's own steps: what these set up is hit in the middle.
pub(super) const EARLY: Duration = Duration::from_secs(20);

/// One command in so many is typed because something just happened, within 2 to these powers of milliseconds.
const PROMPTED: u64 = 3;
const PROMPTED_AFTER: std::ops::RangeInclusive<u64> = 6..=13;

/// The steps of a storm, those of its file among them: faults with the waits between them, in order of time. In a `long` one as many come,
/// and may last long too: what is given up after minutes needs minutes in which little else happens.
pub fn steps(storm: &Storm, scenario: &Scenario, long: bool, seed: Seed, variation: &[Branch]) -> Vec<Step> {
    let scene = Scene::new(scenario);
    let is_own_cache = scenario.upstream.is_none();
    let spares_masters = is_own_cache && lingering::spares_masters(storm, seed);
    // A restore stops all masters.
    let minority = Minority::draw(&scene, &scenario.spec, seed).filter(|_| !storm.vary.restores && !spares_masters);
    let lossless = is_own_cache && losses::is_lossless(storm, seed);
    let drawing = Drawing { scenario, scene: &scene, minority: minority.as_ref(), lossless, spares_masters };
    let requested = Fault::on_request().filter(|_| !storm.faults.is_empty());
    let kinds: Vec<&str> = super::names().chain(requested).filter(|kind| allowed(storm, kind)).collect();
    let generator =
        Generator { stretch: if long { super::LONG.1 } else { 1 }, ..generator(seed, storm.lasting.0, &kinds) };
    let mut told = drawing.draw(&generator);
    // A volume whose pod is on the move has nothing to roll back.
    let restores = storm.vary.restores || scenario.runtime.has_claim();
    if is_own_cache && storm.faults.is_empty() && !lossless && !restores {
        told.extend(drawing.destructive(storm.lasting.0, &mut chance(seed, "destructive", 0)));
    }
    if minority.is_none() {
        let fenced = sequence(storm, scenario, chance(seed, "fencing", 0), |end, rng| {
            let (at, faults) = fencing::draw(&scene, end, rng).unwrap_or_default();
            faults
                .into_iter()
                .filter(|fault| allowed(storm, fault.name()))
                .map(|fault| (at, Step::Fault(fault)))
                .collect()
        });
        told.extend(fenced);
        if allowed(storm, "freeze") {
            told.extend(fencing::draw_late_change(
                scenario,
                &scene,
                storm.lasting.0,
                &mut chance(seed, "late change", 0),
            ));
        }
    }
    let calms = generator.calms();
    told.retain(|(at, _)| !calms.iter().any(|calm| calm.contains(at)));
    let spare = minority.as_ref().map(|minority| &minority.masters);
    let forced = failovers::draw(scenario, &scene, spare, storm.lasting.0, &mut chance(seed, "failovers", 0));
    told.extend(forced.into_iter().filter(|(_, step)| step.fault().is_some_and(|fault| allowed(storm, fault.name()))));
    told.retain(|(_, step)| drawing.is_harmless_enough(step));
    let mut struck: Vec<Duration> = told.iter().map(|(at, _)| *at).collect();
    struck.sort_unstable();
    // Commands and operations stay as the seed has them: their order matters.
    let before = timed(&scenario.spec.steps).1;
    let within = |branch: &Branch| Branch { at: Span(branch.at.0.saturating_sub(before)), ..branch.clone() };
    // Pods take long to come back, and faults hit nothing meanwhile.
    let thinned =
        |branch: &Branch| Branch { layers: branch.layers >> u8::from(scene.on_kubernetes()), ..branch.clone() };
    let variation: Vec<Branch> = variation.iter().map(thinned).collect();
    let (first, later) = variation.split_at(variation.partition_point(|branch| branch.at.0.is_zero()));
    generator.vary(&mut told, first, Duration::ZERO, &drawing);
    // Before the later branches, which must leave the beginning as it is.
    told.sort_by_key(|(at, _)| *at);
    let is_early = |(at, step): &(Duration, Step)| *at < EARLY && matches!(step, Step::Moment(_));
    let (mut early, mut told): (Vec<_>, Vec<_>) = told.into_iter().partition(is_early);
    generator.vary(&mut told, &later.iter().map(within).collect::<Vec<_>>(), Duration::ZERO, &drawing);
    let masters = scenario.runtime.flavor().master(&scenario.runtime.metadata().name);
    let keeps_quorum = |step: &Step| minority.is_none() || !step.to_string().contains(&masters);
    let is_admitted = |step: &Step| keeps_quorum(step) && drawing.is_harmless_enough(step);
    told.extend(typed(storm, generator.stretch, &struck, seed, is_admitted));
    told.extend(sequences(storm, &drawing, seed));
    if is_own_cache && scene.on_kubernetes() && allowed(storm, "api_fails") {
        // Each comes first among the steps of its time.
        told.splice(0..0, lingering::missed_changes(&told, seed));

        // What the file's own steps create is interrupted too, unless they expect something by a certain time.
        let is_patient = !scenario.spec.steps.iter().any(|step| matches!(step, Step::Expect(_)));
        let mut rng = chance(seed, "setup", 0);
        if is_patient
            && scenario.spec.kubernetes.as_ref().is_some_and(|kubernetes| kubernetes.by_hand)
            && rng.ratio(1, 2)
        {
            early.push((Duration::ZERO, lingering::interruption("request api POST", &mut rng)));
        }
        // The steps of a restore have too little patience for this.
        if !storm.vary.restores {
            let steps = if is_patient { &mut early } else { &mut told };
            steps.extend(lingering::flaky_api(storm.lasting.0, seed).map(|step| (Duration::ZERO, step)));
        }
    }
    told.sort_by_key(|(at, _)| *at);

    let early = early.into_iter().map(|(_, step)| step);
    early.chain(scenario.spec.steps.iter().cloned()).chain(with_waits(told, storm.lasting.0, Step::Wait)).collect()
}

/// What takes several steps in order: rollbacks, restores, operations on the masters and upgrades.
fn sequences(storm: &Storm, drawing: &Drawing<'_>, seed: Seed) -> Vec<(Duration, Step)> {
    let scenario = drawing.scenario;
    let spare = drawing.minority.map(|minority| &minority.masters);
    let may_operate = storm.faults.is_empty() && !drawing.spares_masters;
    let mut steps = Vec::new();

    if may_operate && spare.is_none() {
        steps.extend(sequence(storm, scenario, chance(seed, "volumes", 0), |end, rng| {
            volumes::draw(scenario, losses::is_lossless(storm, seed), end, rng)
        }));
    }
    if storm.vary.restores {
        steps.extend(sequence(storm, scenario, chance(seed, "restores", 0), |end, rng| {
            restores::draw(scenario, end, rng)
        }));
    }
    if may_operate {
        steps.extend(sequence(storm, scenario, chance(seed, "operations", 0), |end, rng| {
            operations::draw(scenario, spare, end, rng)
        }));
    }
    // A restore takes the whole release down by itself.
    if storm.vary.objects && storm.faults.is_empty() && !storm.vary.restores && scenario.upstream.is_none() {
        steps.extend(releases::draw(drawing, storm.lasting.0, &mut chance(seed, "releases", 0)));
    }
    if scenario.spec.upgrade.is_some() && allowed(storm, "terminate") {
        steps.extend(features::rolling_restart(scenario, storm.lasting.0, &mut chance(seed, "rolling restart", 0)));
    }

    if may_operate && spare.is_none() && drawing.scene.has_standbys() && scenario.upstream.is_none() {
        // First among the steps of its time.
        let failover = repeats::overlap(&steps, &mut chance(seed, "overlap", 0));
        steps.splice(0..0, failover);
    }
    steps
}

/// Real Alluxio is too slow to get through a sequence twice.
fn sequence(
    storm: &Storm,
    scenario: &Scenario,
    mut rng: Stream,
    draw: impl Fn(Duration, &mut Stream) -> Vec<(Duration, Step)>,
) -> Vec<(Duration, Step)> {
    if scenario.upstream.is_some() {
        return draw(storm.lasting.0, &mut rng);
    }
    repeats::once_or_twice(storm.lasting.0, &mut rng, draw)
}

/// The steps of a scenario without a storm, with the faults of a variation added.
pub fn overlaid(scenario: &Scenario, seed: Seed, variation: &[Branch]) -> Vec<Step> {
    let (scene, kinds) = (Scene::new(scenario), super::names().collect::<Vec<_>>());
    let ((mut own, lasting), mut added) = (timed(&scenario.spec.steps), Vec::new());
    let drawing = Drawing { scenario, scene: &scene, minority: None, lossless: false, spares_masters: false };
    // Its own faults are often long and severe: layers would hit little.
    let variation: Vec<Branch> = variation.iter().map(|branch| Branch { layers: 0, ..branch.clone() }).collect();
    generator(seed, lasting, &kinds).vary(&mut added, &variation, Duration::ZERO, &drawing);

    let fault_wait = scenario.spec.parameters.fault_wait.map_or(Duration::ZERO, |wait| wait.0);
    for (at, step) in &mut added {
        *at = postponed::time_of(step, *at, &own, fault_wait);
    }

    own.extend(added);
    own.sort_by_key(|(at, _)| *at);
    with_waits(own, lasting, Step::Wait)
}

const fn generator<'a>(seed: Seed, lasting: Duration, kinds: &'a [&'static str]) -> Generator<'a> {
    Generator { seed, lasting, kinds, second: SECOND, density: 1, stretch: 1, brief: false }
}

/// The steps other than waits, each with the sum of the waits before it; and the sum of all waits.
fn timed(steps: &[Step]) -> (Vec<(Duration, Step)>, Duration) {
    let (mut timed, mut now) = (Vec::new(), Duration::ZERO);
    for step in steps {
        match step {
            Step::Wait(span) => now += span.0,
            other => timed.push((now, other.clone())),
        }
    }
    (timed, now)
}

/// Commands at their times. People go on in quiet times too, and do something when something `struck`.
/// A long storm has no more of them: each may block for minutes, and holds up the heal.
fn typed(
    storm: &Storm,
    stretch: u32,
    struck: &[Duration],
    seed: Seed,
    is_admitted: impl Fn(&Step) -> bool,
) -> Vec<(Duration, Step)> {
    let alone = storm.commands.iter().map(std::slice::from_ref).zip(0..).map(|(line, place)| ("command", place, line));
    let sessions = storm.sessions.iter().map(Vec::as_slice).zip(0..).map(|(lines, place)| ("session", place, lines));
    let mut told = Vec::new();
    for (name, place, lines) in alone.chain(sessions) {
        let mut dice = chance(seed, name, place);
        // One command of a session may undo another, so it comes whole or not at all.
        if !dice.ratio(2, 3) || !lines.iter().all(|line| is_admitted(&Step::Run(Run::new(line.clone())))) {
            continue;
        }
        let mut last = Duration::ZERO;
        for (at, line) in arrivals(&mut dice, SECOND * stretch, storm.lasting.0).into_iter().zip(lines.iter().cycle()) {
            let before = struck.iter().rfind(|struck| **struck < at).filter(|_| dice.ratio(1, PROMPTED));
            let soon = before.map(|struck| *struck + Duration::from_millis(1 << dice.range(PROMPTED_AFTER)));
            last = soon.map_or(at, |soon| soon.min(at)).max(last);
            told.push((last, Step::Run(Run::new(line.clone()))));
        }
    }
    told
}

pub(super) fn allowed(storm: &Storm, name: &str) -> bool {
    storm.faults.is_empty() || storm.faults.iter().any(|wanted| wanted == name)
}
