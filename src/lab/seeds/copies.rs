//! A test with a shared boot: one child process boots, and its copies make the runs. This module has both sides.
//!
//! A copy keeps no log, and only its pass counts. After any other end, the seed runs again from its start.

use std::io::{BufRead, BufReader};
use std::process::{ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::env::{self, ANSWER};
use super::system::variation_of;
use crate::base::Seed;
use crate::driver::{Boots, CopyRequest, Input, Resident, Unanswered};
use crate::erased;
use crate::harness::search::child::{self, Ended, Killed, MEMORY_LIMIT, Surroundings};
use crate::sim::Sim;
use crate::sim::boot::boot_of;
use crate::sim::tell::{answer, mistake};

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

impl Copies {
    /// None if there is no copy. `arguments` and `around` are those of a fresh start of this input.
    pub fn run(&self, input: &Input, arguments: &[String], around: &Surroundings, timeout: Duration) -> Option<Ended> {
        if self.is_given_up.load(Relaxed) {
            return None;
        }

        let boot = || {
            let mut command = child::command(arguments, around).map_err(drop)?;
            let mut booted = Resident::start(command.env(env::BOOTS, "1").stderr(Stdio::null())).map_err(drop)?;
            hear(&mut booted, CopyRequest::READY, timeout).map_err(drop)?;
            Ok::<_, ()>(booted)
        };
        let key = BootKey {
            seed: boot_of(input.seed.0),
            gives_feedback: input.variation.is_some(),
            surveys: input.small.is_some(),
        };
        let mut copy =
            self.boots.copy(key, boot, timeout).inspect_err(|_| self.is_given_up.store(true, Relaxed)).ok()?;

        copy.tell(&json!(Order { seed: input.seed.0, variation: variation_of(input) })).ok()?;
        let (out, status) = match hear(&mut copy, ANSWER, timeout) {
            Ok(rest) => (format!("{ANSWER}{rest}"), Ok(ExitStatus::default())),
            Err(Unanswered::TooLate) => (String::new(), Err(Killed::Time)),
            Err(Unanswered::Ended(status)) => (String::new(), Ok(status.ok()?)),
        };
        Some(Ended { out: out.into(), err: String::new(), status })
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
    let orders = kernel.serve_copies();
    env::exit_after(Some(timeout.saturating_add(Duration::from_secs(1))));
    announce_process();

    let line = BufReader::new(orders).lines().map_while(Result::ok).next().unwrap_or_default();
    let Ok(Order { seed, variation }) = erased::from_json(&line) else { std::process::exit(0) };
    input_of(seed, &variation)
}

/// `variation` is empty for the seed's own run.
pub(super) fn input_of(seed: u64, variation: &str) -> Input {
    let input = Input::new(0, Seed(seed));
    if variation.is_empty() {
        return input;
    }
    input.varied_by(variation).unwrap_or_else(|error| mistake(&format!("{}: {error}", env::VARIATION)))
}
