//! `--engine live`: a scenario on real processes, in real time, judged by the oracles of a simulated run.
//!
//! Masters and workers are children that run `stormglass serve`. Clients and under-stores run in this process. Disks are not audited,
//! and a run cannot be replayed.
//!
//! | file | what |
//! |---|---|
//! | `processes` | the processes, and what the masters tell |
//! | `proxy` | the links to them |
//! | `faults` | signals, partitions and delays |
//! | `commands` | the commands of steps |
//! | `phases` | boot, recovery, and the record |

mod commands;
mod faults;
mod phases;
mod processes;
mod proxy;

use std::pin::pin;
use std::sync::Arc;

use stormglass_cache_serve::process::Runtime;

use self::processes::{POLL, Processes};
use super::{End, Runner, System};
use crate::base::{Seed, SimTime};
use crate::harness::inject::ledger::Cause;
use crate::outcome::Outcome;
use crate::outcome::progress::Progress;
use crate::rt::task::Scope;
use crate::rt::time::{Duration, Instant, sleep};
use crate::rt::{Either, select2};
use crate::scenario::world::StoreKind;
use crate::scenario::{Fault, Moment, Run, Scenario, Step, UnderStore};
use crate::storm;
use crate::workload::probe::probe;
use crate::workload::{Load, Recorder};

/// Real processes as the runner's system.
struct Live<'r> {
    runtime: &'r Runtime,
    began: Instant,
    processes: Processes,
    load: Arc<Load>,
    crashes: Vec<String>,
}

impl System for Live<'_> {
    type Probe = Scope;

    fn now(&self) -> SimTime {
        SimTime::ZERO + self.began.elapsed()
    }

    fn recorder(&self) -> &Recorder {
        self.load.recorder()
    }

    fn boot(runner: &mut Runner<'_, Self>) -> Result<(), End> {
        runner.boot()
    }

    fn under_load(runner: &mut Runner<'_, Self>) -> Result<(), End> {
        runner.start_clients();
        runner.steps()
    }

    fn heal_and_recover(runner: &mut Runner<'_, Self>) -> Result<(), End> {
        runner.heal_and_recover()
    }

    fn advance(runner: &mut Runner<'_, Self>, until: SimTime) -> Result<(), End> {
        runner.during(until.since(runner.now()), std::future::pending::<()>());
        Ok(())
    }

    fn strike(runner: &mut Runner<'_, Self>, fault: &Fault) {
        runner.inject(fault);
    }

    fn await_moment(runner: &mut Runner<'_, Self>, moment: &Moment) -> Result<(), End> {
        runner.skip(Cause::other(Step::Moment(moment.clone())), "a live run has no trace to wait for");
        Ok(())
    }

    fn command(runner: &mut Runner<'_, Self>, run: &Run) -> Result<(), End> {
        runner.command(run);
        Ok(())
    }

    fn probe(runner: &Runner<'_, Self>) -> Option<Scope> {
        let (Self { load, processes, .. }, scope) = (&runner.system, Scope::new());
        scope.spawn("probe", probe(load.recorder().clone(), processes.client.clone(), load.spec().root().to_owned()));
        Some(scope)
    }

    fn end_probe(&self, probe: Scope) {
        drop(probe);
    }
}

impl Runner<'_, Live<'_>> {
    /// Looks at the cluster until `work` ends, at most for `bound`.
    fn during<T>(&mut self, bound: Duration, work: impl Future<Output = T>) -> Option<T> {
        let (end, mut work) = (self.now() + bound, pin!(work));
        loop {
            let woke = self.system.runtime.block_on(select2(&mut work, sleep(POLL.min(end.since(self.now())))));
            self.look();
            match woke {
                Either::Left(done) => return Some(done),
                Either::Right(()) if self.now() >= end => return None,
                Either::Right(()) => {}
            }
        }
    }

    fn look(&mut self) {
        let now = self.now();
        self.expire();
        self.system.crashes.extend(self.system.processes.notice_exits(&mut self.cluster, now));
        self.follow_leader(now, false);
        self.follow_service(now);
    }
}

/// Why a scenario cannot run live, if it cannot.
pub fn refusal(scenario: &Scenario) -> Option<String> {
    let spec = &scenario.spec;
    let why = match () {
        () if !crate::rt::platform::is_linux() => "it needs Linux",
        () if spec.kubernetes.is_some() => "it uses Kubernetes",
        () if spec.tachyon.is_some()
            || spec.under_stores.iter().map(UnderStore::kind).any(|kind| kind == StoreKind::Hdfs) =>
        {
            "it uses HDFS"
        }
        () if spec.under_stores.iter().any(UnderStore::is_directory) => "it has a directory as an under-store",
        () if scenario.profile().is_some() => "it has a `profile`, and our real processes are our own cache",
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
    let mut outcome = Runtime::enter(|runtime| Ok(Runner::live(runtime, scenario, seed, &mut progress)?.run()))
        .map_err(|error| crate::outcome::redact::redactor(scenario).text(&error.to_string()))?;
    outcome.notes.extend(scenario.spec.note_on_simulated_keys().map(String::from));
    Ok(progress.outcome(outcome))
}
