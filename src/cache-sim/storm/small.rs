//! Small runs of a storm: a few clients with tiny files, for seconds. The seed draws the same features as for the
//! storm.
//!
//! One or two faults leave the oracles little to excuse, and such a run costs a tenth of a storm.

use std::time::Duration;

use serde_json::json;
use stormglass_kube::quantity::Quantity;

use super::chance;
use super::knobs::unless_written;
use crate::base::{Seed, Stream};
use crate::driver::{Small, Try};
use crate::erased;
use crate::scenario::program::Program;
use crate::scenario::usage::{Pace, Usage};
use crate::scenario::workload::SizeRange;
use crate::scenario::{Run, Span, SpanRange, Spec, Step, Storm};

/// How long the clients of a calm run work.
const LOAD: Duration = Duration::from_secs(8);
/// The length of a small storm.
pub(super) const STORM: Span = Span::secs(20);
/// About how long Fluid takes to bring up a cache that the steps create.
const SETUP: Duration = Duration::from_secs(50);
/// A file has so many blocks at most.
const BLOCKS: u64 = 3;

/// Three nodes have room for a quorum. A file that can name a node keeps them all.
pub(super) fn keep_few_nodes(spec: &mut Spec) {
    if spec.steps.is_empty() && spec.links.is_empty() && spec.kubernetes.is_none() {
        spec.nodes.truncate(3);
    }
}

/// Makes the load light, as far as the file has not written it.
pub(super) fn lighten(spec: &mut Spec, seed: Seed) {
    let mut rng = chance(seed, "light load", 0);

    let block_size = rng.pick(&[4, 4, 16]).map_or(4, |kibi| *kibi) << 10;
    unless_written(spec, |spec| spec.parameters.master.block_size = Quantity::bytes(block_size));

    let largest = block_size * BLOCKS;
    unless_written(spec, |spec| {
        spec.workload.file_size = SizeRange { min: Quantity::bytes(0), max: Quantity::bytes(largest) };
    });
    if spec.storm.as_ref().is_some_and(|storm| storm.vary.sizes || storm.vary.stored_files) {
        for file in spec.under_stores.iter_mut().flat_map(|store| &mut store.files) {
            file.size = Quantity::bytes(file.size.get() % largest);
        }
    }

    let clients = spec.workload.clients.min(if rng.ratio(1, 4) { 2 } else { 1 });
    let paths = spec.workload.paths.min(rng.range(3..=8) as u32);
    unless_written(spec, |spec| spec.workload.clients = clients);
    unless_written(spec, |spec| spec.workload.paths = paths);
    unless_written(spec, |spec| keep_few_programs(&mut spec.workload.programs, &mut rng));
    unless_written(spec, |spec| {
        spec.workload.think_time = SpanRange { min: Span::millis(100), max: Span::millis(700) }
    });

    // The checks come at once, before later operations overwrite the damage.
    spec.workload.tail = Span::default();
    if rng.ratio(3, 4) {
        spec.workload.final_checks.clear();
    }
}

fn keep_few_programs(programs: &mut Vec<Program>, rng: &mut Stream) {
    rng.shuffle(programs);
    programs.truncate(1);
}

/// The steps of the calm run: those of the file, and a few of its storm's commands under a steady load.
/// That load slows down at the fault of a try, so that a long fault costs few operations.
pub(super) fn calm_steps(spec: &mut Spec, storm: &Storm, seed: Seed) -> Vec<Step> {
    let mut rng = chance(seed, "calm steps", 0);
    spec.usage = spec.usage.map(|usage| Usage { pace: Pace::SteadyUntilFault, twin: true, ..usage });

    let mut steps = spec.steps.clone();
    if spec.kubernetes.as_ref().is_some_and(|kubernetes| kubernetes.by_hand) {
        steps.push(Step::Wait(Span(SETUP)));
    }

    let mut scripts = storm.sessions.clone();
    scripts.extend(storm.commands.iter().map(|command| vec![command.clone()]));
    let commands = rng.pick(&scripts).filter(|_| rng.ratio(1, 2)).cloned().unwrap_or_default();

    let pause = Step::Wait(Span::millis(LOAD.as_millis() as u64 / (commands.len() as u64 + 1)));
    for command in commands {
        steps.extend([pause.clone(), Step::Run(Run::new(command))]);
    }
    steps.push(pause);
    steps
}

/// Puts the faults of a try before the steps of its calm run, and lets the load end soon after those faults.
///
/// # Errors
/// Why one of its moments is no step.
pub(super) fn add_faults(spec: &mut Spec, small: &Small) -> Result<(), String> {
    let Small::Try(Try { moments, ends, .. }) = small else { return Ok(()) };

    let waits = spec.steps.iter().map(|step| if let Step::Wait(time) = step { time.0 } else { Duration::ZERO });
    let calm = waits.sum::<Duration>() + spec.workload.tail.0;

    match &mut spec.steps[..] {
        // Nobody knows how long any other step takes.
        [Step::Wait(only)] if spec.workload.tail.0.is_zero() => *only = *ends,
        _ => spec.workload.tail.0 += ends.0.saturating_sub(calm),
    }

    for keys in moments.iter().rev() {
        spec.steps.insert(0, erased::from_value(&json!({"moment": keys})).map_err(|error| error.to_string())?);
    }
    Ok(())
}
