//! The test's binary as the `stormglass` command, and the environment of the test.
//!
//! With [`AS_PROGRAM`] set, the binary runs the command before `main`. That works under any test harness, and for the command's own
//! child processes.
#![expect(clippy::disallowed_methods, clippy::disallowed_macros, reason = "a test's boundary to the machine")]

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use stormglass_cache_sim::oracle::Verdict;

use super::run::Run;
use crate::harness::search::child::{self, Ended, Surroundings};

const AS_PROGRAM: &str = "STORMGLASS_AS_PROGRAM";

/// On Linux it has no `#[used]`, so that only a binary with a [`super::Test`] has it. Apple's linker rewrites its section, so there no code
/// refers to it.
#[expect(unsafe_code, reason = "the loader calls the functions of this section")]
#[cfg_attr(not(target_os = "macos"), unsafe(link_section = ".init_array"))]
#[cfg_attr(target_os = "macos", used, unsafe(link_section = "__DATA,__mod_init_func,mod_init_funcs"))]
static BEFORE_MAIN: extern "C" fn() = before_main;

extern "C" fn before_main() {
    if variable(AS_PROGRAM).is_some() {
        std::process::exit(crate::cli::exit_code().into());
    }
}

pub fn say(text: &str) {
    eprintln!("{text}");
}

/// Ends the test with a text for its reader. A panic would add a place in this file.
pub fn fail(text: &str) -> ! {
    say(text);
    std::panic::resume_unwind(Box::new(text.to_owned()))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|text| !text.is_empty())
}

fn arguments(
    command: &[&str],
    path: &Path,
    seeds: Option<&Range<u64>>,
    timeout: Duration,
    failures: &Path,
) -> Vec<String> {
    let mut args = Vec::from_iter(command.iter().chain(&["--quiet"]).map(ToString::to_string));
    args.extend([format!("--timeout={}", timeout.as_secs().max(1)), format!("--failures={}", failures.display())]);
    args.extend(seeds.map(|seeds| format!("--seeds={seeds:?}")));
    args.extend(["--".into(), path.display().to_string()]);
    args
}

/// Runs the test's binary as the command.
fn start(args: &[String], limit: Duration) -> Result<Ended, String> {
    #[cfg(not(target_os = "macos"))]
    std::hint::black_box(&BEFORE_MAIN);
    if variable(AS_PROGRAM).is_some() {
        return Err(format!("{AS_PROGRAM} is set, and the test still runs; `Test` needs macOS, or Linux with glibc"));
    }

    let around = Surroundings { env: vec![(AS_PROGRAM.into(), "1".into())], ..Surroundings::default() };
    child::run(args, &around, limit).map_err(|error| format!("cannot start the test's binary: {error}"))
}

/// The summary of `stormglass enumerate`. If that does not pass, the error has all that it has printed.
pub fn enumerate(
    path: &Path,
    seeds: Option<&Range<u64>>,
    timeout: Duration,
    failures: &Path,
) -> Result<String, String> {
    let ended = start(&arguments(&["enumerate"], path, seeds, timeout, failures), Duration::MAX)?;
    let summary = String::from_utf8_lossy(&ended.out).into_owned();

    match ended.status {
        Ok(status) if status.success() => Ok(summary),
        _ => Err(format!("{}{summary}\nPlans and timelines: {}", ended.err, failures.display())),
    }
}

/// The runs of `stormglass run`, or else its error.
pub fn sweep(path: &Path, seeds: Option<&Range<u64>>, timeout: Duration, failures: &Path) -> Result<Vec<Run>, String> {
    let args = arguments(&["run", "--format=json"], path, seeds, timeout, failures);
    // A single run has no child of its own that the command would kill.
    let limit = if seeds.is_none() && !path.is_dir() { timeout.saturating_mul(2) } else { Duration::MAX };
    let ended = start(&args, limit)?;
    let status = ended.status.map_err(|_| format!("{} took longer than {timeout:?}", path.display()))?;
    let read = |line: &str| Run::read(line, status.success());
    let runs = String::from_utf8_lossy(&ended.out).lines().map(read).collect::<Option<Vec<Run>>>();

    // Any other end may have cut the sweep short.
    let judged = Verdict::OF_RUNS.iter().any(|verdict| Some(verdict.exit_code().into()) == status.code());
    // Runs of executables that all pass may still be vacuous together.
    let explains_status = |runs: &[Run]| status.success() || runs.iter().any(|run| run.finding.is_some());
    match runs {
        Some(runs) if judged && !runs.is_empty() && explains_status(&runs) => {
            ended.err.lines().for_each(say);
            Ok(runs)
        }
        _ => Err(format!("{}\n`stormglass run {}` ended with {status}", ended.err.trim_end(), path.display())),
    }
}

/// The seeds that the environment names.
pub fn chosen_seeds() -> Option<Range<u64>> {
    let number = |name: &str, text: &str| -> u64 {
        text.parse().unwrap_or_else(|_| fail(&format!("{name}: `{text}` is not a decimal number")))
    };
    if let Some(seed) = variable("STORMGLASS_SEED").map(|text| number("STORMGLASS_SEED", &text)) {
        return Some(seed..seed.saturating_add(1));
    }
    let text = variable("STORMGLASS_SEEDS")?;
    let (from, to) = text.split_once("..").unwrap_or(("0", &text));
    Some(number("STORMGLASS_SEEDS", from)..number("STORMGLASS_SEEDS", to))
}

pub fn package() -> Option<String> {
    variable("CARGO_PKG_NAME")
}

/// None if the test harness runs it on the main thread.
pub fn test_name() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(String::from)
}
