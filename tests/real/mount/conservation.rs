//! The cache destroys nothing that its user has not seen.
//!
//! A seed gives a sequence of [`steps`]: real programs in the mount, changes of the store by another program, kills, restores, and a
//! store that goes away. Each sequence has a cluster of its own, and must keep the [`rules`]. The steps know nothing of the cache's
//! state, so a seed always gives the same steps. Their timing is real, and can differ between runs.
//!
//! `docs/internals/test-variables.md` has the variables that choose the seeds and the program.

mod bucket;
mod cluster;
mod directory;
mod outsider;
mod rules;
mod sequence;
mod steps;
mod store;
mod user;
mod versions;

use std::ops::Range;
use std::sync::Mutex;

pub use self::bucket::Minio;
use self::cluster::Ports;
use self::sequence::{Outcome, Sequence};

/// The seeds of the gate.
const SEEDS: Range<u64> = 0..8;
/// A sequence mostly waits.
const SEQUENCES_PER_CORE: usize = 8;

fn chosen_seeds() -> Range<u64> {
    if let Ok(seed) = std::env::var("STORMGLASS_SEED") {
        let seed: u64 = seed.parse().expect("STORMGLASS_SEED is a number");
        return seed..seed + 1;
    }

    let Ok(seeds) = std::env::var("STORMGLASS_SEEDS") else { return SEEDS };
    let (from, to) = seeds.split_once("..").unwrap_or(("0", &seeds));
    let number = |text: &str| text.parse().expect("STORMGLASS_SEEDS is a count or a range");
    number(from)..number(to)
}

/// Runs the chosen seeds on buckets of `minio`, or else on directories. `command` runs the calling test.
pub fn run_sequences(minio: Option<&Minio>, command: &str) {
    let seeds = Mutex::new(chosen_seeds());
    let next_seed = || seeds.lock().unwrap().next();
    let outcomes = Mutex::new(Vec::<(u64, Outcome)>::new());

    std::thread::scope(|scope| {
        for _ in 0..SEQUENCES_PER_CORE * std::thread::available_parallelism().unwrap().get() {
            scope.spawn(|| {
                let ports = Ports::reserve();
                while let Some(seed) = next_seed() {
                    let outcome = Sequence::run(&steps::draw(seed), &ports, minio);
                    outcomes.lock().unwrap().push((seed, outcome));
                }
            });
        }
    });

    let mut outcomes = outcomes.into_inner().unwrap();
    outcomes.sort_by_key(|(seed, _)| *seed);

    let mut failures = Vec::new();
    for (seed, outcome) in outcomes.iter().filter(|(_, outcome)| !outcome.violations.is_empty()) {
        let violations: String = outcome.violations.iter().map(|text| format!("seed {seed}: {text}\n")).collect();
        let log = outcome.log.join("\n");
        failures.push(format!("{violations}{log}\nReplay: STORMGLASS_SEED={seed} {command}\n"));
    }
    assert!(
        failures.is_empty(),
        "{} of {} sequences failed\n\n{}",
        failures.len(),
        outcomes.len(),
        failures.join("\n")
    );

    // A cache that refuses every command would keep all the rules.
    let commands: usize = outcomes.iter().map(|(_, outcome)| outcome.commands).sum();
    let refused: usize = outcomes.iter().map(|(_, outcome)| outcome.refused).sum();
    assert!(refused * 2 < commands, "{refused} of {commands} commands in the mount failed");
}

#[test]
fn no_version_is_lost_in_a_directory() {
    run_sequences(None, "cargo test --features all-tests --test real mount::conservation");
}
