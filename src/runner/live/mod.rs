//! `--engine live`: a scenario on real processes, in real time, judged by the oracles of a simulated run.
//!
//! Masters and workers are children that run `stormglass serve`. Clients and under-stores run in this process. Disks are not audited,
//! and a run cannot be replayed.
//!
//! | file | what |
//! |---|---|
//! | `cluster` | the processes, and what the masters tell |
//! | `proxy` | the links to them |
//! | `faults` | signals, partitions and delays |
//! | `steps` | waiting, commands and expectations |
//! | `phases` | the course of a run, and its record |

mod cluster;
mod faults;
mod phases;
mod proxy;
mod steps;

use std::sync::Arc;

use self::cluster::Cluster;
use self::faults::Active;
use crate::base::{Seed, SimTime, Stream};
use crate::oracle::RunRecord;
use crate::outcome::Outcome;
use crate::outcome::progress::Progress;
use crate::rt::time::Instant;
use crate::scenario::world::StoreKind;
use crate::scenario::{Scenario, UnderStore};
use crate::storm;
use crate::workload::Load;

/// A run under way.
struct Run<'a> {
    scenario: &'a Scenario,
    progress: &'a mut dyn Progress,
    began: Instant,
    cluster: Cluster,
    load: Arc<Load>,
    /// Picks the target where a step means one of several.
    chance: Stream,
    active: Vec<Active>,
    victim: Vec<usize>,
    /// The term of the last leader that was seen, and of the last one that a fault hit.
    term: (u64, Option<u64>),
    /// Since when no majority has worked, and whether a master still hears one.
    short: Option<(SimTime, bool)>,
    record: RunRecord,
    outcome: Outcome,
}

/// Why a scenario cannot run live, if it cannot.
pub fn refusal(scenario: &Scenario) -> Option<String> {
    let spec = &scenario.spec;
    let why = match () {
        () if !cfg!(target_os = "linux") => "it needs Linux",
        () if spec.kubernetes.is_some() => "it uses Kubernetes",
        () if spec.tachyon.is_some()
            || spec.under_stores.iter().map(UnderStore::kind).any(|kind| kind == StoreKind::Hdfs) =>
        {
            "it uses HDFS"
        }
        () if spec.under_stores.iter().any(UnderStore::is_directory) => "it has a directory as an under-store",
        () if scenario.bugs().is_some() => "real processes have no planted bugs",
        () => return None,
    };
    Some(format!("{} cannot run live: {why}", spec.name))
}

/// Runs a scenario that has no [`refusal`]. A process can do that once, for it takes the cluster's key.
///
/// # Errors
/// If the cluster cannot be set up on this machine.
pub fn run(scenario: &Scenario, seed: Seed, progress: &mut dyn Progress) -> Result<Outcome, String> {
    let plan = storm::plan(scenario, seed).map_err(|why| why.to_string())?;
    let scenario = plan.as_ref().unwrap_or(scenario);
    let mut progress = crate::outcome::redact::Redacted::new(scenario, progress);
    let run = async { Ok(Run::new(scenario, seed, &mut progress).await?.run().await) };
    let outcome = stormglass_serve::process::run(run)
        .map_err(|error| crate::outcome::redact::redactor(scenario).text(&error.to_string()))?;
    Ok(progress.outcome(outcome))
}

impl Run<'_> {
    fn now(&self) -> SimTime {
        SimTime::ZERO + self.began.elapsed()
    }
}
