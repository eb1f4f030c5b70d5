//! The environment variables that steer a test, and the files and the process around it.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "a test's boundary to the machine")]

use std::fmt::Display;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use crate::sim::tell::{fail, mistake};

/// One seed, with its whole log.
pub(super) const SEED: &str = "STORMGLASS_SEED";
/// A plan file, with its whole log.
pub(super) const PLAN: &str = "STORMGLASS_PLAN";
/// When the clocks of that seed begin, in Unix seconds.
pub(super) const DATE: &str = "STORMGLASS_DATE";
/// A variation of that seed's storms, as JSON. The run then gives feedback.
pub(super) const VARIATION: &str = "STORMGLASS_VARIATION";
/// Where the trace of that run goes.
pub(super) const TRACE: &str = "STORMGLASS_TRACE";
/// Where its HTML report goes.
pub(super) const REPORT: &str = "STORMGLASS_REPORT";
/// Set for child processes; also the word before their answer.
pub(super) const ANSWER: &str = "STORMGLASS_ANSWER";
/// Set for a child process that only boots, and then makes copies of itself.
pub(super) const BOOTS: &str = "STORMGLASS_BOOTS";
/// The number of an attempt to repeat a failure on ext4.
pub(super) const EXT4_ATTEMPT: &str = "STORMGLASS_EXT4_ATTEMPT";

/// The spin loops that earlier starts of this run have found.
const CUTS: &str = "STORMGLASS_CUTS";
/// Ends the log of such a start.
pub(super) const RESTART: &str = "a thread may be in a spin loop; the run starts again with a cut for it";

pub(super) fn cuts() -> Vec<u64> {
    text(CUTS).unwrap_or_default().split(',').flat_map(str::parse).collect()
}

/// Replaces this process by a new start of it. Returns only if that fails.
pub(super) fn restart_with_cut(cut: u64) -> std::io::Error {
    use std::os::unix::process::CommandExt;
    crate::sim::tell::say(RESTART);
    let cuts = format!("{},{cut}", text(CUTS).unwrap_or_default());
    std::process::Command::new(std::env::current_exe().unwrap_or_default())
        .args(std::env::args_os().skip(1))
        .env(CUTS, cuts)
        .exec()
}

pub(super) fn text(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|text| !text.is_empty())
}

pub(super) fn parsed<T: FromStr<Err: Display>>(name: &str) -> Option<T> {
    let text = text(name)?;
    Some(text.parse().unwrap_or_else(|error| fail(&format!("{name}={text}: {error}"))))
}

/// When the clocks of a seed begin. At the next midnight in UTC, a certificate of today is valid, and all of today's runs
/// of a seed are the same.
pub(super) fn date() -> u64 {
    let now = || SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
    parsed(DATE).unwrap_or_else(|| next_midnight(now()))
}

pub(super) const fn next_midnight(unix_seconds: u64) -> u64 {
    const DAY: u64 = 24 * 3600;

    (unix_seconds / DAY + 1) * DAY
}

/// Empty unless cargo has started this test. The process of a seed has the test's own process between it and cargo.
pub(super) fn arguments_of_cargo() -> Vec<String> {
    let read =
        |process: &str, file: &str| std::fs::read_to_string(format!("/proc/{process}/{file}")).unwrap_or_default();
    let mut process = "self".to_owned();

    for _generation in 0..2 {
        let status = read(&process, "status");
        process = status.lines().find_map(|line| line.strip_prefix("PPid:\t")).unwrap_or_default().into();

        let words = Vec::from_iter(read(&process, "cmdline").split('\0').map(String::from));
        if words[0].rsplit('/').next().is_some_and(|name| name.starts_with("cargo")) {
            return words;
        }
    }
    Vec::new()
}

pub(super) fn thread_name() -> Option<String> {
    std::thread::current().name().map(ToOwned::to_owned)
}

/// Ends this process after so much wall-clock time. None takes that limit back.
#[expect(unsafe_code, reason = "alarm(2) has no safe wrapper in std")]
pub(super) fn exit_after(time: Option<Duration>) {
    let seconds = time.map_or(0, |time| u32::try_from(time.as_secs()).unwrap_or(u32::MAX).max(1));
    // SAFETY: sets a timer of this process, and touches no memory.
    unsafe { libc::alarm(seconds) };
}

/// Ends this process with the thread that has started it.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "prctl(2) has no safe wrapper in std")]
pub(super) fn exit_with_parent() {
    // SAFETY: sets a signal of this process, and touches no memory.
    unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) };
}

/// Other systems refuse the test before it starts a program.
#[cfg(not(target_os = "linux"))]
pub(super) const fn exit_with_parent() {}

pub(super) fn create(path: &str) -> Box<dyn Write> {
    match File::create(path) {
        Ok(file) => Box::new(BufWriter::new(file)),
        Err(error) => mistake(&format!("cannot write {path}: {error}")),
    }
}
