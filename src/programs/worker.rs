//! A worker: it reads a [`Boot`] and an [`Order`] from standard input, and boots. All messages are JSON lines.
//!
//! A worker for one run then answers the order with an [`Outcome`]. Any other worker makes copies of itself. A copy
//! answers one order, or follows a calm run and answers the orders of its tries.
//!
//! It ends as soon as its input does, so it cannot outlive the program that started it. Its executables end with it.
#![expect(clippy::disallowed_types, reason = "it writes the real trace file")]

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::os::fd::AsFd;
use std::os::unix::process::ExitStatusExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitStatus;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_kernel::linux::{TimeStampTrap, claim_core, leave_reaper_behind, release_core};
use stormglass_lab::__private::Planned;
use stormglass_lab::__private::driver::Small;
use stormglass_lab::erased;
use stormglass_lab::harness::search::files;
use stormglass_lab::harness::variation::Branch;
use stormglass_lab::session::Panic;
use stormglass_lab::trace::perfetto::perfetto;

use crate::deployment::Deployment;
use crate::evidence::MustAct;
use crate::images::{Images, SharedPaths};
use crate::play::Play;
use crate::scenario::{Recorded, RunKeys};
use crate::stage::Stage;
use crate::workload::TestOrder;
use crate::{Outcome, Outputs, Scenario, Verdict, steering};

pub const WORKER: &str = "STORMGLASS_WORKER";
/// A worker with this variable reaps all its descendants before it ends. One that builds its own images must not have
/// it, since podman leaves a process that never ends.
pub const REAPS: &str = "STORMGLASS_REAPS";
const STACK: usize = 64 << 20;

#[derive(Serialize, Deserialize)]
pub struct Boot {
    pub scenario: Scenario,
    /// The scenario's, on its way to the worker.
    pub deployment: Deployment,
    /// Without them, the worker builds its own.
    pub images: Option<SharedPaths>,
    /// Whether it serves a shell on its first order.
    pub is_shell: bool,
    /// Whether it answers after its boot, with what it has seen there.
    pub is_trial: bool,
    /// Any seed of that boot.
    pub seed: u64,
    pub cuts: Vec<u64>,
    /// With these it does one run, without a fork.
    pub alone: Option<Outputs>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Order {
    pub seed: u64,
    pub steps: Option<Vec<Planned>>,
    pub run_keys: RunKeys,
    pub must_act: MustAct,
    /// The record of the plan that it replays.
    pub recorded: Option<Recorded>,
    /// Whether the servers lose all their data before the checks.
    pub is_canary: bool,
    /// Whether no other run can make up for the evidence that it lacks. The pool takes that from the [`Outputs`].
    pub is_only_run: bool,
    /// Whether the scenario's storm follows the steps.
    pub has_storm: bool,
    /// Changes that storm.
    pub variation: Option<Vec<Branch>>,
    /// A calm run or a try, in place of that storm.
    pub small: Option<Small>,
    /// Its number, if it is an attempt to repeat a failure on ext4.
    pub ext4_attempt: Option<u64>,
    pub cuts: Vec<u64>,
    /// The real time after which the run ends itself.
    pub timeout: Duration,
    /// The run is left out if its storm has a fault of one of these kinds.
    pub avoided_kinds: BTreeSet<String>,
    pub tests: TestOrder,
    /// What has stayed wrong for the whole of `ready_within` in earlier runs.
    pub lasting_troubles: BTreeSet<String>,
    /// The services that have completed in a trial.
    pub unnamed_jobs: BTreeSet<String>,
}

impl Order {
    pub fn avoids(&self, steps: &[Planned]) -> bool {
        steering::kinds_of(steps).any(|kind| self.avoided_kinds.contains(kind))
    }
}

pub const LIMITS: &str = "this machine may have reached a limit, such as its memory; see `ulimit -a`, or lower --jobs";

/// The verdict for a run whose process has ended without a result, and why. A failed allocation aborts the process.
pub fn judge_lost_run(status: ExitStatus) -> (Verdict, String) {
    match status.signal() {
        Some(libc::SIGKILL | libc::SIGABRT | libc::SIGXCPU | libc::SIGXFSZ) => {
            (Verdict::OverBudget, format!("{status}; {LIMITS}"))
        }
        _ => (Verdict::Crash, status.to_string()),
    }
}

/// In a worker this does not return. Call it first in `main`.
pub fn serve_if_asked() {
    if std::env::var_os(WORKER).is_none() {
        return;
    }

    if std::env::var_os(REAPS).is_some() {
        leave_reaper_behind();
    }

    let (send, lines) = channel();
    let simulation = std::thread::Builder::new().stack_size(STACK).spawn(move || {
        let _ = catch_unwind(AssertUnwindSafe(|| serve(&lines)));
        std::process::exit(0)
    });

    if simulation.is_ok() {
        relay(std::io::stdin().lock(), &send);
    }
    std::process::exit(0)
}

/// Passes the lines on until the input ends.
fn relay(input: impl BufRead, send: &Sender<String>) {
    for line in input.lines().map_while(Result::ok) {
        let _ = send.send(line);
    }
}

fn answer(outcome: &Outcome) {
    // The next run starts as soon as it has this answer, and needs a core.
    release_core();

    let mut out = std::io::stdout();
    // If nobody reads it, the input ends too.
    let _ = writeln!(out, "{}", serde_json::json!(outcome)).and_then(|()| out.flush());
}

/// A file that only this process writes to. Its copies make the runs without faults, which are no part of the trace.
struct OwnFile {
    file: File,
    process: u32,
}

impl Write for OwnFile {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        if std::process::id() == self.process { self.file.write(bytes) } else { Ok(bytes.len()) }
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.file.flush()
    }
}

fn open_trace(outputs: Option<&Outputs>) -> Result<Option<Box<dyn Write>>, String> {
    let Some(Outputs { trace: Some(path), perfetto: is_perfetto, .. }) = outputs else { return Ok(None) };

    let file = File::create(path).map_err(|error| format!("cannot write the trace to {}: {error}", path.display()))?;
    let trace: Box<dyn Write> = Box::new(BufWriter::new(OwnFile { file, process: std::process::id() }));
    Ok(Some(if *is_perfetto { perfetto(trace) } else { trace }))
}

fn prepare(boot: &Boot) -> Result<Play<'_>, String> {
    let images = match &boot.images {
        Some(paths) => Images::open(paths).map_err(|error| format!("cannot open the images of the runs: {error}"))?,
        None => Images::build(&boot.scenario)?,
    };
    let stage = Stage::new(boot.scenario.clone(), images);
    let trace = open_trace(boot.alone.as_ref())?;

    // The images are built, so this thread starts no other program than stubs for the rest of its life.
    std::mem::forget(TimeStampTrap::permit());

    let play = Play::new(boot, stage, trace);
    play.session.cut(&boot.cuts);
    Ok(play)
}

fn orders_in(lines: &Receiver<String>) -> impl Iterator<Item = Order> {
    lines.iter().map_while(|line| erased::from_json(&line).ok())
}

fn serve(lines: &Receiver<String>) {
    let Some(mut boot) = lines.recv().ok().and_then(|line| erased::from_json::<Boot>(&line).ok()) else { return };
    boot.scenario.deployment = std::mem::take(&mut boot.deployment);
    let Some(first) = orders_in(lines).next() else { return };

    if boot.is_shell {
        return crate::shell::serve(prepare(&boot), &first, std::io::stdout().as_fd());
    }

    let mut play = match prepare(&boot) {
        Ok(play) => play,
        Err(why) => return answer(&Outcome::without_run(first.seed, Verdict::BadInput, why)),
    };

    let boot_failure = play.boot_within(first.timeout).err();
    if boot.is_trial {
        let outcome = play.conclude(&first, boot_failure.as_ref());
        return answer(&Outcome { facts: play.facts.take(), ..outcome });
    }
    if boot_failure.is_none() {
        play.learn_calm_runs(&first);
    }
    if boot.alone.is_some() || boot_failure.is_some() {
        // The destructors of `play` then complete a trace file, and collect its stubs.
        return run(&mut play, &boot, &first, boot_failure);
    }

    let input = play.kernel().serve_copies(lines.iter(), std::io::stdout());
    serve_as_copy(&mut play, &boot, input);

    // The original ends the executables of a copy, which is cheaper than the destructors.
    std::process::exit(0)
}

fn serve_as_copy(play: &mut Play<'_>, boot: &Boot, input: File) {
    let (send, lines) = channel();
    let reader = std::thread::Builder::new().spawn(move || {
        relay(BufReader::new(input), &send);
        std::process::exit(0)
    });
    if reader.is_err() {
        std::process::abort();
    }

    let mut orders = orders_in(&lines);
    let Some(first) = orders.next() else { return };
    play.kernel().limit_real_time(first.timeout);

    if first.small.is_some() {
        run_trunk(play, first, orders);
    } else {
        run(play, boot, &first, None);
    }
}

/// Which process returns from a fork.
enum Forked {
    /// The copy, which must answer the order.
    Copy,
    /// The original, after its copy has answered.
    Answered,
    /// The original, which has answered that its copy is lost. It must end.
    Lost,
}

fn fork(play: &Play<'_>, order: &Order) -> Forked {
    let (verdict, why) = match play.kernel().fork() {
        Ok(None) => return Forked::Copy,
        Ok(Some(status)) if status.success() => return Forked::Answered,
        Ok(Some(status)) => judge_lost_run(status),
        Err(error) => (Verdict::OverBudget, format!("{error}; {LIMITS}")),
    };

    answer(&Outcome::without_run(order.seed, verdict, format!("the fork of the simulation failed: {why}")));
    Forked::Lost
}

/// Follows the calm run, and forks it just before the first fault of each order. The orders come in the order of those
/// times.
fn run_trunk(play: &mut Play<'_>, first: Order, mut orders: impl Iterator<Item = Order>) {
    let mut order = first.clone();
    let mut is_copy = false;

    play.session.cut(&first.cuts);
    let failure = play.run(&first, &mut |play, next_stop| {
        while !is_copy && order.small.as_ref().is_none_or(|small| small.calm_for() <= next_stop) {
            let next = match fork(play, &order) {
                Forked::Copy => {
                    is_copy = true;
                    play.take_order(&order);
                    play.session.cut(&order.cuts);
                    return play.add_faults(&order);
                }
                Forked::Answered => orders.next(),
                Forked::Lost => None,
            };

            // The executables end with this process.
            order = next.unwrap_or_else(|| std::process::exit(0));
            play.kernel().limit_real_time(order.timeout);
            claim_core();
        }
    });

    // If the calm run has ended before the fault, the order gets that result, and this worker takes no other.
    let outcome = play.conclude(&order, failure.err().as_ref());
    answer(&Outcome { is_last: !is_copy, ..outcome });
}

/// Runs an order, and answers it.
fn run(play: &mut Play<'_>, boot: &Boot, order: &Order, boot_failure: Option<Panic>) {
    play.session.cut(&order.cuts);

    let mut has_begun = false;
    let mut add_faults = |play: &Play<'_>, _| {
        if !std::mem::replace(&mut has_begun, true) {
            play.add_faults(order);
        }
    };
    let failure = boot_failure.or_else(|| play.run(order, &mut add_faults).err());
    let mut outcome = play.conclude(order, failure.as_ref());

    if let Some(Outputs { report: Some(path), again, .. }) = &boot.alone {
        let verdict = outcome.verdict.to_string();
        let page = play.session.page(&outcome.answer, (&boot.scenario.name, order.seed), &verdict, again);

        if let Err(error) = files::write(path, &page) {
            let why = format!("cannot write {}: {error}", path.display());
            outcome = Outcome::without_run(order.seed, Verdict::BadInput, why);
        }
    }
    answer(&outcome);
}
