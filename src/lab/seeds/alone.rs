//! One run in this process: its thread, its log, its report, and the answer to the parent process.

use std::any::type_name_of_val;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::thread::{Builder, scope};
use std::time::Duration;

use super::env::{self, ANSWER, REPORT, TRACE, VARIATION};
use super::plan::Plan;
use super::session::{Answer, MOST_CUTS, Panic, Session};
use super::system::input_of;
use super::{Seeds, copies};
use crate::base::Seed;
use crate::driver::Small;
use crate::harness::search::files;
use crate::rt::log::{Targets, WorldLog};
use crate::sim::boot::boot_of;
use crate::sim::covered::Lack;
use crate::sim::failure::FailureKind;
use crate::sim::tell::{answer, fail, mistake, say};
use crate::sim::{Ending, Sim};

/// Futures of whole services are deep.
const STACK: usize = 64 << 20;

/// What to run.
pub(super) struct Request {
    pub test: String,
    pub seed: u64,
    /// When the clocks begin, in Unix seconds.
    pub date: Option<u64>,
    /// In place of the seed's storms.
    pub plan: Option<Plan>,
    /// The command that does the same.
    pub command: String,
}

pub(super) fn run<E: Ending>(request: &Request, seeds: &Seeds, test: &(impl Fn(&Sim) -> E + Sync)) {
    let is_child = env::text(ANSWER).is_some();
    if is_child {
        env::exit_after(Some(seeds.timeout.saturating_mul(2)));
    }
    // A booted process outlives the job that has started it, and ends with its input.
    if env::text(env::BOOTS).is_some() {
        copies::announce_process();
    } else if is_child {
        env::exit_with_parent();
    }

    // A new thread: its hash keys and other thread-local randomness follow from the seed.
    let thread = Builder::new().name(env::thread_name().unwrap_or_default()).stack_size(STACK);
    let ended = scope(|scope| match thread.spawn_scoped(scope, || simulate(request, seeds, test)) {
        Ok(thread) => thread.join(),
        Err(error) => fail(&format!("cannot start the simulation's thread: {error}")),
    });
    let (result, panic) = ended.unwrap_or_else(|panic| resume_unwind(panic));
    if let Some(cut) = result.needed_cut.filter(|_| result.cuts.len() < MOST_CUTS) {
        mistake(&format!("cannot start the run again: {}", env::restart_with_cut(cut)));
    }
    if is_child {
        tell_parent(&result);
    } else {
        result.warnings.iter().for_each(|warning| say(&format!("warning: {warning}")));
    }
    if let Some(panic) = panic {
        resume_unwind(panic);
    }
}

fn tell_parent(result: &Answer) {
    answer(&format!("{ANSWER} {}", serde_json::json!(result)));
}

fn simulate<E: Ending>(request: &Request, seeds: &Seeds, test: impl Fn(&Sim) -> E) -> (Answer, Option<Panic>) {
    let known = &seeds.known;
    let (report, trace) = (env::text(REPORT), env::text(TRACE).map(|path| env::create(&path)));
    let mut input = input_of(request.seed, &env::text(VARIATION).unwrap_or_default());

    let first_seed = if seeds.boot.is_some() { Seed(boot_of(request.seed)) } else { input.seed };
    let surveys = input.small.is_some();
    let variation = input.variation.clone();
    let mut session = Session::varied(first_seed, trace, report.is_some(), variation, surveys, |line| say(&line));
    if let Some(attempt) = env::parsed(env::EXT4_ATTEMPT) {
        session.sim.lab().disks.attempt_on_ext4(attempt);
    }
    if let Some(date) = request.date {
        session.sim.set_date(Duration::from_secs(date));
    }
    session.tolerate(known.clone());
    session.cut(&env::cuts());
    request.plan.iter().for_each(|plan| session.cut(&plan.cuts));
    let _log = WorldLog::hear(heard(type_name_of_val(&test)));

    let mut is_copy = false;
    let ended = catch_unwind(AssertUnwindSafe(|| {
        if let Some(boot) = seeds.boot {
            boot(&session.sim);
            if env::text(env::BOOTS).is_some() {
                input = copies::serve(&session.sim, seeds.timeout);
                is_copy = true;
            }
            session.sim.end_boot(input.seed);
            session.vary(input.variation.unwrap_or_default());
        }

        follow(&session.sim, request.plan.as_ref(), input.small);
        if let Some(error) = test(&session.sim).error() {
            fail(&error)
        }
    }));
    let mut panic = ended.and_then(|()| session.finish()).err();
    if panic.is_none() {
        session.sim.require_evidence();
    }

    let mut result = session.conclude(panic.as_ref());
    if !known.is_empty() && has_ended_in_known_bug(&mut result, known) {
        panic = None;
    }
    match &panic {
        Some(_) if !result.account.is_empty() => say(&format!("how it came about:\n  {}", result.account.join("\n  "))),
        _ => result.account.clear(),
    }
    result.warnings.extend(request.plan.iter().flat_map(|plan| result.machine.differences(&plan.machine)));
    if let Some(path) = report {
        let verdict = if panic.is_some() { "failed" } else { "passed" };
        let page = session.page(&result, (&request.test, request.seed), verdict, &request.command);
        if let Err(error) = files::write(Path::new(&path), &page) {
            mistake(&format!("cannot write {path}: {error}"));
        }
    }

    // A copy has only this thread, so nobody waits for its return.
    if is_copy {
        tell_parent(&result);
        std::process::exit(0);
    }
    (result, panic)
}

/// No run goes on after a failed assertion of the test itself. If that is a known bug, it is counted here.
fn has_ended_in_known_bug(result: &mut Answer, known: &BTreeSet<String>) -> bool {
    let is_void = result.kind.is_some_and(FailureKind::is_void);
    let signature = result.signature.take_if(|signature| !is_void && known.contains(signature));

    let lack = Lack::required("a known bug has ended every run before the test's last checks");
    result.covered.require("the test ran to its end", signature.is_none(), lack);

    let Some(signature) = signature else { return false };
    result.count_known(&signature);
    result.failure = None;
    result.kind = None;
    true
}

/// A small run has its faults in the test's first storm, and no storm draws any other.
fn follow(sim: &Sim, plan: Option<&Plan>, small: Option<Small>) {
    let storms = &mut *sim.storms.borrow_mut();
    storms.replay = plan.map(|plan| plan.steps.clone());

    if let Some(enumerated) = &mut storms.enumerated {
        storms.replay.get_or_insert_default();
        enumerated.is_armed = true;
        enumerated.at_start = small;
    }
}

/// The log filter: warnings, and `info` of the package under test and of the test, whose type `of` names.
fn heard(of: &str) -> Targets {
    let package = env::text("CARGO_PKG_NAME").map(|name| name.replace('-', "_"));
    let own = package.as_deref().into_iter().chain(of.split("::").next());
    let own: String = own.map(|name| format!(",{name}=info")).collect();
    let text = env::text("STORMGLASS_LOG").unwrap_or_else(|| format!("warn{own}"));
    let bad = |error| fail(&format!("STORMGLASS_LOG={text}: {error}; use a list such as info,my_crate=debug"));
    text.parse().unwrap_or_else(bad)
}
