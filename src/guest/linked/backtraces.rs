//! The backtraces of guests as text: of a thread that has crashed, and of those that wait when a test is stuck.

use std::backtrace::Backtrace;

use stormglass_lab::rt::escape;

use super::Linked;

/// Frames that a backtrace shows.
const FRAMES: usize = 30;
/// Frames that tell the place of a thread.
const FRAMES_OF_PLACE: usize = 2;

const NOISE: [&str; 6] =
    ["stormglass_guest::", "<unknown>", "core::ops::function", "std::panicking", "core::bool", "__rust_"];
/// The crates that carry out a wait, and never decide on one.
const RUNTIMES: [&str; 9] =
    ["alloc", "core", "crossbeam", "lock_api", "mio", "parking_lot", "std", "stormglass", "tokio"];

/// Each frame on one line, the innermost first.
fn lines(backtrace: &Backtrace) -> Vec<String> {
    let text = escape::unwatched(|| backtrace.to_string()).replace("\n             at ", " at ");
    text.lines().filter(|line| !NOISE.iter().any(|noise| line.contains(noise))).map(String::from).collect()
}

/// The guest's innermost frames, each on one line.
pub(super) fn frames(backtrace: &Backtrace) -> String {
    Vec::from_iter(lines(backtrace).into_iter().take(FRAMES)).join("\n")
}

/// The frame without its number, if its function belongs to the program. A function of C has no path.
fn of_program(line: &str) -> Option<&str> {
    let (_, frame) = line.split_once(": ")?;
    let (package, _) = frame.trim_start_matches(['<', '&']).split_once("::")?;

    let is_runtime = |name: &&str| package == *name || package.starts_with(&format!("{name}_"));
    (!RUNTIMES.iter().any(is_runtime) && !package.contains(' ')).then_some(frame)
}

impl Linked {
    /// A line for each thread that waits within a function of the program.
    pub(super) fn places(&self) -> Vec<String> {
        let mut places = Vec::new();

        for backtrace in self.image.enter(|| self.threads.backtraces()) {
            let lines = lines(&backtrace);
            let own = Vec::from_iter(lines.iter().filter_map(|line| of_program(line)).take(FRAMES_OF_PLACE));
            if !own.is_empty() {
                places.push(format!("a thread of `{}` waits in {}", self.host_name(), own.join(", called by ")));
            }
        }
        places
    }
}
