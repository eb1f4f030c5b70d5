//! Storms: from a seed to a plain scenario, with every step, target and knob written out.
//!
//! Each draw depends only on the seed, the storm's name and its own key, so removing a step changes no other. A plan is serialized before it runs, so a
//! saved plan gives the same run.
//!
//! - A seed also has small runs: a calm one for the enumeration, and a small storm. `small.rs` sizes those.
//! - Many faults wait up to 30 s for a trigger. A storm leaves out the triggers of another runtime, and of volumes, pods or operations
//!   that it does not have.
//! - Some partitions of the leader begin at a write to its journal, so that it has entries to truncate. A third of the storms with
//!   several masters end with a partition of a minority that outlasts the other faults.
//! - With several masters, 25 % of seeds (40 % for Tachyon, 50 % on Kubernetes) stay within fault tolerance.
//! - Faults on links are mostly between hosts that exchange messages. `dns` and `connect_fails` come with a reset of the connections.
//! - Faults that can hit nothing are left out, such as those on the disks of masters that share a journal. A third of the disk faults hit
//!   the under-store, if that is a directory.
//! - `disk_error` has odds of at least 1/16, and `store_fails` of 1/8, or 1/2 on a mirror.
//! - A plan has `fault_wait: 2m`, unless the scenario sets it or has faults in its own steps.
//! - `low_thresholds` leaves alone the retry cache, multipart uploads, RPC backpressure and limits that reject a request.
//! - Clocks start within 0.5 s on Kubernetes, because Fluid compares timestamps from two nodes.
//! - A storm with writing clients and a minimum for `coverage.runs` gets a `rewrites` client, so that a file remains to be checked. If such
//!   a run on Kubernetes loses its majority for good and has no file left, the harness deletes the master pods and checks the new cluster.

mod crashes;
mod failovers;
mod faults;
mod features;
mod fencing;

mod knobs;
mod lingering;
mod losses;

mod numbers;
mod operations;
mod postponed;

mod releases;
mod repeats;
mod restores;
mod sizes;
mod small;
mod stores;
mod tolerated;
mod triggers;
mod upstream;
mod volumes;
mod windows;

mod timing;

pub(crate) use self::upstream::{boot_seed, names_own_event};
pub use crate::scenario::fault::scene::Scene;

use crate::base::Seed;
use crate::driver::Small;
use crate::harness::storm::rng as chance;
use crate::harness::variation::Branch;
use crate::scenario::{ExpectedVerdict, Fault, Limits, LoadError, Scenario, Span, Spec, Step, Storm, load, text};

/// The faults that storms can bring, by their keys in scenario files.
pub fn names() -> impl Iterator<Item = &'static str> {
    Fault::in_storms()
}

/// One storm in so many lasts so many times longer: some things are given up, or done by force, only after minutes.
const LONG: (u64, u32) = (12, 5);
/// How long the faults of a storm wait for something to hit.
const FAULT_WAIT: Span = Span::secs(120);

/// The plain scenario that `seed` makes of a storm; of any other scenario none.
///
/// # Errors
/// When the plan is no legal scenario: a mistake of ours.
pub fn plan(scenario: &Scenario, seed: Seed) -> Result<Option<Scenario>, LoadError> {
    varied(scenario, seed, &[])
}

/// Whether the faults of a variation can be added to a scenario: its verdict must follow from its faults, and no step may expect anything.
pub fn can_vary(scenario: &Scenario) -> bool {
    let Spec { storm, verdict, steps, .. } = &scenario.spec;
    storm.is_some()
        || *verdict == ExpectedVerdict::ByBudget && !steps.iter().any(|step| matches!(step, Step::Expect(_)))
}

/// As [`plan`], with a variation.
pub fn varied(scenario: &Scenario, seed: Seed, variation: &[Branch]) -> Result<Option<Scenario>, LoadError> {
    let Some(storm) = &scenario.spec.storm else {
        if variation.is_empty() || !can_vary(scenario) {
            return Ok(None);
        }
        let mut spec =
            Spec { seed: Some(seed), steps: timing::overlaid(scenario, seed, variation), ..scenario.spec.clone() };
        if spec.limits.time == Limits::default().time {
            spec.limits.time.0 *= 2;
        }
        return read(scenario, &spec).map(Some);
    };

    draw(scenario, storm.clone(), seed, Size::Whole(variation)).map(Some)
}

/// Why a scenario cannot be enumerated, if it cannot.
pub fn why_not_enumerable(scenario: &Scenario) -> Option<&'static str> {
    let has_expectations = scenario.spec.steps.iter().any(|step| matches!(step, Step::Expect(_)));
    has_expectations.then_some("a fault at a site can make its `expect` steps false; enumerate a copy without them")
}

/// The plain scenario of a small run. A scenario without a storm keeps its size.
///
/// # Errors
/// Why there is no such run.
pub fn small_plan(scenario: &Scenario, seed: Seed, small: &Small) -> Result<Scenario, String> {
    if let Some(why) = why_not_enumerable(scenario) {
        return Err(why.into());
    }
    if matches!(small, Small::Failure(_)) {
        return Err("only an application has failures of its dependencies".into());
    }
    let size = if *small == (Small::Storm {}) { Size::SmallStorm } else { Size::Calm };

    let mut plan = match &scenario.spec.storm {
        Some(storm) => draw(scenario, storm.clone(), seed, size).map_err(|why| why.to_string())?,
        None => {
            let mut spec = Spec { seed: Some(seed), verdict: ExpectedVerdict::ByBudget, ..scenario.spec.clone() };
            if spec.limits.time == Limits::default().time {
                spec.limits.time.0 *= 2;
            }
            if scenario.upstream.is_none() {
                spec.usage.get_or_insert_default().twin = true;
            }
            Scenario { spec, is_as_written: false, ..scenario.clone() }
        }
    };
    small::add_faults(&mut plan.spec, small)?;
    Ok(plan)
}

/// How much a seed makes of a storm.
#[derive(Clone, Copy, PartialEq)]
enum Size<'a> {
    /// All of it, with this variation.
    Whole(&'a [Branch]),
    SmallStorm,
    /// Its features under a light load, without a fault.
    Calm,
}

fn draw(scenario: &Scenario, mut storm: Storm, seed: Seed, size: Size<'_>) -> Result<Scenario, LoadError> {
    let is_whole = matches!(size, Size::Whole(_));
    if !is_whole {
        storm.lasting = storm.lasting.min(small::STORM);
    }

    let written = |pointer: &str| storm.vary.written.iter().any(|own| own.starts_with(pointer));
    let fixed = !storm.vary.length && ["/storm/for", "/limits/time", "/workload/think_time"].into_iter().any(written);
    let mut spec = Spec { seed: Some(seed), ..scenario.spec.clone() };

    // A hunt with `--seeds` gives each seed to all of its storms. With the same draws, they would all have the same knobs and kinds of fault.
    let is_own_cache = scenario.upstream.is_none();
    let of_steps = if is_own_cache { seed.fork(&scenario.spec.name, 0) } else { seed };
    let of_steps = if is_whole { of_steps } else { of_steps.fork("small", 0) };

    // Many runs of real Alluxio share one boot, so they differ only in their steps.
    let seed = if is_own_cache { of_steps } else { boot_seed(seed) };
    let is_shrunk = is_own_cache && !is_whole;

    let long = is_own_cache && is_whole && !fixed && chance(seed, "long", 0).ratio(1, LONG.0);
    let limited = written("/limits/time");
    if long {
        storm.lasting.0 *= LONG.1;
        // People wait for minutes at a mount that does not answer, again and again.
        spec.limits.time.0 *= LONG.1;
    }
    if spec.verdict == ExpectedVerdict::Pass {
        spec.verdict = ExpectedVerdict::ByBudget;
    }
    if scenario.spec.limits.time == Limits::default().time && !long && !limited {
        // The recovery may have to wait out a controller's back-off of 1,000 s.
        spec.limits.time.0 *= 2;
    }
    if storm.vary.sizes {
        if is_shrunk {
            small::keep_few_nodes(&mut spec);
        }
        sizes::draw(&mut spec, scenario, if is_shrunk { sizes::TINY } else { sizes::SMALL }, seed);
    }
    if storm.vary.stores {
        stores::draw(&mut spec, scenario, storm.vary.restores, seed);
    }
    // The file's own faults keep their times.
    if size != Size::Calm && !spec.steps.iter().any(|step| step.fault().is_some()) {
        spec.parameters.fault_wait.get_or_insert(FAULT_WAIT);
    }
    knobs::draw(&mut spec, seed);
    if is_own_cache {
        features::draw_usage(&mut spec, &storm, seed);
    }
    if is_own_cache && storm.vary.objects {
        features::draw_objects(&mut spec, &mut storm, scenario, seed);
    }
    if is_shrunk {
        numbers::draw(&mut spec, seed);
        small::lighten(&mut spec, seed);
    } else if !is_whole {
        spec.workload.tail = Span::default();
    }
    draw_scripts(&mut spec, scenario, seed)?;
    if long {
        // As much load as in a short one.
        let think = &mut spec.workload.think_time;
        (think.min.0, think.max.0) = (think.min.0 * LONG.1, think.max.0 * LONG.1);
    }
    // Faults are aimed at hosts: those that the drawn sizes give.
    let mut sized = read(scenario, &spec)?;
    if is_own_cache && size != Size::Calm && storm.vary.versions && spec.upgrade.is_none() {
        spec.upgrade = features::draw_upgrade(&sized, &storm, seed);
        sized.spec.upgrade = spec.upgrade;
    }
    if is_own_cache {
        let is_drawn = size != Size::Calm && scenario.spec.usage.is_none();
        features::draw_shared_store(&mut spec, &sized, is_drawn, seed);
    }
    spec.steps = match size {
        Size::Whole(variation) if is_own_cache => timing::steps(&storm, &sized, long, of_steps, variation),
        Size::Whole(variation) => upstream::whole_storm(&storm, &sized, of_steps, variation),
        Size::SmallStorm if is_own_cache => timing::steps(&storm, &sized, false, of_steps, &[]),
        Size::SmallStorm => upstream::short_storm(&storm, &sized, of_steps),
        Size::Calm => small::calm_steps(&mut spec, &storm, of_steps),
    };
    if !limited {
        // While the masters are down, each command holds up the later steps, and the heal with them.
        let commands = spec.steps.iter().filter(|step| matches!(step, Step::Run(_)));
        spec.limits.time.0 += commands.map(|_| Step::COMMAND_BOUND).sum::<std::time::Duration>();
    }
    spec.storm = None;
    read(scenario, &spec)
}

/// Replaces each `draw` of the final checks by the names of the scripts that the seed picks.
fn draw_scripts(spec: &mut Spec, scenario: &Scenario, seed: Seed) -> Result<(), LoadError> {
    for (check, place) in spec.workload.final_checks.iter_mut().zip(0..) {
        let Some(count) = check.draw.take() else { continue };
        let mut names: Vec<String> = check.scripts(&scenario.files)?.iter().map(|script| script.name.into()).collect();
        chance(seed, "scripts", place).shuffle(&mut names);
        names.truncate(count as usize);
        check.scripts = names;
    }
    Ok(())
}

/// Writes a spec out and reads it back, with the files of the scenario that it came from.
fn read(scenario: &Scenario, spec: &Spec) -> Result<Scenario, LoadError> {
    let text = scenario.text_with(spec);
    let file = |name: &str| {
        let text = scenario.files.get(name).map(|text| text.clone().into_bytes());
        text.ok_or_else(|| "no such file".to_owned())
    };
    let read = load::parse_for(&format!("{}.yaml", spec.name), text, &file, scenario.upstream.as_deref())?;
    Ok(Scenario { path: scenario.path.clone(), ..read })
}

/// The step that a scenario file writes like this.
fn step_of(written: serde_json::Value) -> Step {
    match crate::erased::from_value(&written) {
        Ok(step) => step,
        Err(error) => unreachable!("a storm wrote a step that does not parse: {error}"),
    }
}

/// A spec as a scenario file has it.
pub fn text(spec: &Spec) -> String {
    text::text(&text::value(spec))
}

#[cfg(test)]
mod regression_tests;
#[cfg(test)]
mod tests;
