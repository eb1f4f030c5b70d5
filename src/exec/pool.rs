//! Starts workers, and keeps the booted ones for later runs.

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stormglass_lab::base::lock;
use stormglass_lab::erased;
use stormglass_lab::harness::search::files;
use stormglass_lab::session::MOST_CUTS;
use stormglass_lab::trace::diff::first_difference;

use crate::play::boot_of;
use crate::worker::{Boot, Order, WORKER};
use crate::{Outcome, Scenario, Verdict};

/// Common lines before the first difference of two traces.
const CONTEXT: usize = 8;

/// The files that a run writes.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Outputs {
    pub trace: Option<PathBuf>,
    pub perfetto: bool,
    pub report: Option<PathBuf>,
    /// The command that the report shows.
    pub again: String,
}

struct Worker {
    child: Child,
    answers: Receiver<String>,
    boot: u64,
}

impl Drop for Worker {
    fn drop(&mut self) {
        // A worker that ends by itself collects its stubs, so that their CPU time counts as this program's.
        drop(self.child.stdin.take());
        let _ = self.child.wait();
    }
}

impl Worker {
    /// With `elsewhere` it gets another working directory and environment.
    fn start(boot: &Boot, elsewhere: bool) -> io::Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        // Ctrl-C is for this process.
        command.env(WORKER, "1").process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        if elsewhere {
            command.current_dir("/").env("STORMGLASS_NOISE", "x".repeat(997)).env("TZ", "Pacific/Chatham");
        }
        let (mut child, (send, answers)) = (command.spawn()?, channel());
        let output = BufReader::new(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);
        std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| send.send(line)));
        let mut worker = Self { child, answers, boot: boot_of(boot.seed) };
        worker.send(&json!(boot)).map(|()| worker)
    }

    fn send(&mut self, value: &Value) -> io::Result<()> {
        self.child.stdin.as_ref().ok_or(io::ErrorKind::BrokenPipe)?.write_all(format!("{value}\n").as_bytes())
    }

    fn run(&mut self, order: &Order, timeout: Duration) -> Outcome {
        let lost = |verdict, why: String| Outcome::without_run(order.seed, verdict, why);
        let _ = self.send(&json!(order));
        match self.answers.recv_timeout(timeout) {
            Ok(line) => erased::from_json(&line)
                .unwrap_or_else(|error| lost(Verdict::Crash, format!("the run's answer is unreadable: {error}"))),
            Err(RecvTimeoutError::Timeout) => {
                let _ = self.child.kill();
                lost(Verdict::OverBudget, format!("the run took longer than {timeout:?}; see --timeout"))
            }
            Err(RecvTimeoutError::Disconnected) => {
                let status = self.child.wait().map_or_else(|error| error.to_string(), |status| status.to_string());
                lost(Verdict::Crash, format!("the harness ended without a result: {status}"))
            }
        }
    }
}

/// Runs a scenario. Any number of threads may use it.
pub struct Pool {
    pub scenario: Scenario,
    timeout: Duration,
    idle: Mutex<Vec<Worker>>,
}

impl Pool {
    /// `timeout` is the wall-clock limit of one run.
    pub const fn new(scenario: Scenario, timeout: Duration) -> Self {
        Self { scenario, timeout, idle: Mutex::new(Vec::new()) }
    }

    pub(crate) fn of(&self, scenario: Scenario) -> Self {
        Self::new(scenario, self.timeout)
    }

    /// Runs a seed from its boot on, without a fork.
    pub fn run(&self, seed: u64, outputs: &Outputs) -> Outcome {
        self.carry_out(self.order(seed), Some(outputs), false)
    }

    /// Runs a seed in a fork of a booted worker.
    pub fn branch(&self, seed: u64) -> Outcome {
        self.carry_out(self.order(seed), None, true)
    }

    pub(crate) fn branch_with(&self, seed: u64, steps: Vec<Value>) -> Outcome {
        self.carry_out(Order { steps: Some(steps), ..self.order(seed) }, None, true)
    }

    fn order(&self, seed: u64) -> Order {
        Order { seed, steps: self.scenario.steps.clone(), cuts: self.scenario.cuts.clone() }
    }

    fn carry_out(&self, mut order: Order, alone: Option<&Outputs>, elsewhere: bool) -> Outcome {
        loop {
            let booted = alone.is_none().then(|| self.take(order.seed)).flatten();
            let boot = || Boot {
                scenario: self.scenario.clone(),
                seed: order.seed,
                cuts: order.cuts.clone(),
                alone: alone.cloned(),
            };
            let mut worker = match booted.map_or_else(|| Worker::start(&boot(), elsewhere), Ok) {
                Ok(worker) => worker,
                Err(error) => {
                    return Outcome::without_run(order.seed, Verdict::Crash, format!("cannot start a worker: {error}"));
                }
            };
            let outcome = worker.run(&order, self.timeout);
            if outcome.booted && alone.is_none() {
                lock(&self.idle).push(worker);
            } else {
                // It is on its way out.
                let _ = worker.answers.recv_timeout(self.timeout);
            }
            match outcome.answer.needed_cut {
                Some(cut) if outcome.answer.cuts.len() < MOST_CUTS && !order.cuts.contains(&cut) => {
                    order.cuts.push(cut)
                }
                _ => return outcome,
            }
        }
    }

    /// An idle worker with the seed's boot. If there is none, another makes room.
    fn take(&self, seed: u64) -> Option<Worker> {
        let mut idle = lock(&self.idle);
        let index = idle.iter().position(|worker| worker.boot == boot_of(seed)).or((!idle.is_empty()).then_some(0))?;
        let worker = idle.remove(index);
        drop(idle);
        Some(worker).filter(|worker| worker.boot == boot_of(seed))
    }

    /// Runs the seed of a forked run again: from its boot on, and in other surroundings. Returns it, or else how the two differ.
    pub fn confirm(&self, first: Outcome) -> Outcome {
        let seed = first.seed;
        if first.trace_hash().is_empty() || first.verdict == Verdict::BadInput {
            return first;
        }
        let second = self.run(seed, &Outputs::default());
        if second.trace_hash().is_empty() || second.result() == first.result() {
            return second;
        }
        let traces = ["left", "right"].map(|side| files::scratch(&format!("{seed}-{side}.trace")));
        for (trace, elsewhere) in traces.iter().zip([false, true]) {
            self.carry_out(
                self.order(seed),
                Some(&Outputs { trace: Some(trace.clone()), ..Outputs::default() }),
                elsewhere,
            );
        }
        #[expect(clippy::disallowed_types, reason = "the real trace files")]
        let open = |path| std::fs::File::open(path).map(BufReader::new);
        let detail = match open(&traces[0]).and_then(|left| first_difference(left, open(&traces[1])?, CONTEXT)) {
            Ok(Some(difference)) => format!("{difference}\ntraces: {} {}", traces[0].display(), traces[1].display()),
            _ => {
                traces.iter().for_each(|path| files::remove(path));
                "two more runs without a fork were equal".into()
            }
        };
        let [left, right] = [&first, &second].map(|run| format!("{} ({})", run.trace_hash(), run.verdict));
        let message = format!("two runs differ: {left} and {right}\n{detail}");
        let mut outcome = Outcome { verdict: Verdict::Nondeterministic, message, log: Vec::new(), ..first };
        outcome.answer.signature = None;
        outcome
    }
}
