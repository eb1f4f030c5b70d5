//! A test with a shared boot: one child process boots, and its copies make the runs. This module has both sides.
//!
//! A copy keeps no log, and only its pass counts. After any other end of it or of its boot, the seed runs again from its start.

use std::io::{self, BufRead, BufReader};
use std::process::{ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::env::{self, ANSWER};
use super::system::{input_of, variation_of};
use crate::driver::{Boots, CopyRequest, Input, NoCopy, Resident, Unanswered};
use crate::erased;
use crate::harness::search::child::{self, Ended, Killed, MEMORY_LIMIT, Surroundings};
use crate::sim::Sim;
use crate::sim::boot::boot_of;
use crate::sim::tell::{answer, answers};

/// The words before the ID of a process, by which its parent watches its memory.
const PROCESS: &str = "stormglass: this is process ";

/// What a boot depends on. The listeners of a run must hear its boot too.
#[derive(PartialEq)]
struct BootKey {
    seed: u64,
    gives_feedback: bool,
    surveys: bool,
}

/// What a copy is asked to run.
#[derive(Serialize, Deserialize)]
struct Order {
    seed: u64,
    variation: String,
}

/// The booted processes of a test.
#[derive(Default)]
pub(super) struct Copies {
    boots: Boots<BootKey>,
    /// A boot has failed, or it has no guest and no executable. All later runs then boot by themselves.
    is_given_up: AtomicBool,
}

/// What follows the marker in the output of a process that has told its ID.
fn hear(process: &mut Resident, marker: &str, within: Duration) -> Result<String, Unanswered> {
    let id = process.line_after(PROCESS, within)?;
    child::limit_memory(id.parse().ok(), MEMORY_LIMIT, || process.line_after(marker, within))
}

fn ended(out: String, status: Result<ExitStatus, Killed>) -> Ended {
    Ended { out: out.into(), err: String::new(), status }
}

/// None if the process has ended without a word and without an error, as one does that can make no copies.
fn failure_of(why: Unanswered) -> Option<Ended> {
    match why {
        Unanswered::TooLate => Some(ended(String::new(), Err(Killed::Time))),
        Unanswered::Ended(status) => Some(ended(String::new(), Ok(status.ok().filter(|status| !status.success())?))),
    }
}

impl Copies {
    /// How the copy has ended, or its boot if that has failed. None if there is no copy for another reason.
    /// `arguments` and `around` are those of a fresh start of this input.
    pub fn run(&self, input: &Input, arguments: &[String], around: &Surroundings, timeout: Duration) -> Option<Ended> {
        if self.is_given_up.load(Relaxed) {
            return None;
        }

        let boot = || {
            let mut command = child::command(arguments, around).map_err(|_| None)?;
            let mut booted = Resident::start(command.env(env::BOOTS, "1").stderr(Stdio::null())).map_err(|_| None)?;
            hear(&mut booted, CopyRequest::READY, timeout).map_err(failure_of)?;
            Ok(booted)
        };
        let key = BootKey {
            seed: boot_of(input.seed.0),
            gives_feedback: input.variation.is_some(),
            surveys: input.small.is_some(),
        };
        let mut copy = match self.boots.copy(key, boot, timeout) {
            Ok(copy) => copy,
            Err(why) => {
                self.is_given_up.store(true, Relaxed);
                return if let NoCopy::Boot(failure) = why { failure } else { None };
            }
        };

        copy.tell(&json!(Order { seed: input.seed.0, variation: variation_of(input) })).ok()?;
        match hear(&mut copy, ANSWER, timeout) {
            Ok(rest) => Some(ended(format!("{ANSWER}{rest}"), Ok(ExitStatus::default()))),
            Err(why) => failure_of(why),
        }
    }
}

/// In a child process that boots for others, and in each of its copies.
pub(super) fn announce_process() {
    answer(&format!("{PROCESS}{}", std::process::id()));
}

/// In a child process that has booted for others. It returns only in the copies, each with its input.
pub(super) fn serve(sim: &Sim, timeout: Duration) -> Input {
    // Without a kernel, a boot costs less than the copies would.
    let Some(kernel) = sim.kernel() else { std::process::exit(0) };

    env::exit_after(None);
    let orders = kernel.make_copies(&mut io::stdin().lines().map_while(Result::ok), &mut answers());
    env::exit_after(Some(timeout.saturating_add(Duration::from_secs(1))));
    announce_process();

    let line = BufReader::new(orders).lines().map_while(Result::ok).next().unwrap_or_default();
    let Ok(Order { seed, variation }) = erased::from_json(&line) else { std::process::exit(0) };
    input_of(seed, &variation)
}
