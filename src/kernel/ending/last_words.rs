//! What a program's last lines say about its exit: which line explains it, and whether it was a panic.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use stormglass_lab::__private::{CORRUPTIONS, EndCause, Site, masked};
use stormglass_lab::base::{SimTime, lock};

use super::panics::{Panic, Report};
use super::survived::{Death, announced_death, recovered_go_error, without_border};
use super::{Trap, disk_stops};
use crate::Exit;

/// The lines that are kept, and the bytes of each.
const LINES: usize = 1000;
const WIDTH: usize = 400;
/// The bytes of a line of a panic. A structured log has the error at the end of a long line.
const PANIC_WIDTH: usize = 4000;
/// The lines of an exit are at most this old. A server that shuts down in order can take longer.
const JUST_BEFORE: Duration = Duration::from_secs(1);
/// A line that is older than this does not explain an exit.
const RECENT: Duration = Duration::from_secs(10);

/// The traceback of a dead task begins within so many lines after its announcement.
const ANNOUNCED_WITHIN: u8 = 4;

/// The marks of a panic or a fatal signal. After a SIGTERM they count anywhere in a line, also in a log file.
const PANICS: [&str; 14] = [
    "panic: ",
    "fatal error: ",
    r#""level":"panic""#,
    "panicked at ",
    "Assertion `",
    "terminate called ",
    "Segmentation fault",
    "SIGSEGV",
    "Traceback (most recent call last)",
    "Exception in thread \"main\"",
    "java.lang.AssertionError",
    "Crash dump is being written",
    "PANIC: ",
    "Sanitizer: ",
];
/// The marks of a line that may explain an exit, the most severe first. Among equals the last line counts.
const SEVERITIES: [&[&str]; 5] = [
    &CORRUPTIONS,
    &[
        "panic: ",
        "fatal error: ",
        "Fatal error: ",
        " C | ",
        r#""level":"fatal""#,
        r#""level":"panic""#,
        "FATAL",
        "PANIC: ",
        "[FTL]",
        "[emerg]",
        "level=fatal",
        "panicked at ",
        "Assertion `",
    ],
    &["Error", "Exception"],
    &["ERROR", "[ERR]", "[error]", "level=error", r#""level":"error""#, r#""s":"E""#, r#""s":"F""#],
    &["error", "failed", "Failed", "cannot", "Cannot", "can't", "Can't", "Bad ", "nable to"],
];
/// Lines that a server prints after any failure.
const AFTERMATH: [&str; 5] =
    [r#""msg":"Frame""#, "BACKTRACE", "Writing fatal message", "aborting after", "[ERROR] Aborting"];

#[derive(Default)]
struct State {
    lines: VecDeque<(SimTime, String)>,
    /// The last line of its standard error.
    error_line: Option<(SimTime, String)>,
    sigterm: Option<SimTime>,
    has_panic_mark_after_sigterm: bool,
    /// The latest panic.
    report: Option<Report>,
    /// Whether that panic has ended a thread, and nobody has taken it yet.
    death: Death,
    /// What a line has announced, and for how many more lines its report is expected.
    announced: (Death, u8),
    /// A runtime error of Go that was logged without a stack, until it is taken.
    recovered: Option<Panic>,
    exited: SimTime,
    trap: Option<Trap>,
    /// Whether a disk fault has failed a read through a mapping.
    has_failed_mapping: bool,
}

/// The last lines of a program and its children, without stack frames.
#[derive(Default)]
pub struct LastWords(Mutex<State>);

fn has_any(line: &str, marks: &[&str]) -> bool {
    marks.iter().any(|mark| line.contains(mark))
}

/// A failure's message is masked later, but a cut could leave a part of a secret.
fn shortened(line: &str, width: usize) -> String {
    let line = if line.len() > width { masked(line) } else { line.into() };
    line[..line.floor_char_boundary(width)].trim_end().into()
}

impl State {
    fn note_panic_marks(&mut self, text: &str) {
        if self.sigterm.is_some() && has_any(&text[..text.floor_char_boundary(WIDTH)], &PANICS) {
            self.has_panic_mark_after_sigterm = true;
        }
    }

    /// The line with the most severe mark.
    fn severe_line(&self) -> Option<&String> {
        // The lines just before the exit come first, because a server also logs the errors that it survives.
        for age in [JUST_BEFORE, RECENT] {
            for marks in SEVERITIES {
                if let Some(line) = self.lines_within(age).find(|line| has_any(line, marks)) {
                    return Some(line);
                }
            }
        }
        None
    }

    /// The latest first.
    fn lines_within(&self, age: Duration) -> impl Iterator<Item = &String> {
        let recent = self.lines.iter().rev().take_while(move |(at, _)| *at + age >= self.exited);
        recent.map(|(_, line)| line).filter(|line| !has_any(line, &AFTERMATH))
    }
}

impl LastWords {
    /// A disk fault has failed a read through a mapping, which Linux reports with SIGBUS.
    pub fn note_failed_mapping(&self) {
        lock(&self.0).has_failed_mapping = true;
    }

    /// Whether that signal has ended the process, either by itself or through the handler of a runtime.
    pub(super) fn has_died_of_failed_mapping(&self, exit: Exit) -> bool {
        let state = lock(&self.0);
        let is_signal = [Exit::Signal(libc::SIGBUS), Exit::Code(128 + libc::SIGBUS as u8)].contains(&exit);
        let is_reported = state.trap.as_ref().is_some_and(|trap| trap.signal == libc::SIGBUS)
            || state.lines.iter().any(|(_, line)| line.contains("SIGBUS"));

        state.has_failed_mapping && exit != Exit::Code(0) && (is_signal || is_reported)
    }

    /// A line of standard output or standard error.
    pub fn push(&self, at: SimTime, line: &str) {
        self.push_unlogged(at, line);

        let line = shortened(line, WIDTH);
        if !line.is_empty() && !line.starts_with([' ', '\t']) {
            let lines = &mut lock(&self.0).lines;
            if lines.len() == LINES {
                lines.pop_front();
            }
            lines.push_back((at, line));
        }
    }

    /// A line of a standard error that goes to a file or a pipe. It counts only as a part of a panic.
    pub fn push_unlogged(&self, at: SimTime, line: &str) {
        let mut state = lock(&self.0);
        state.note_panic_marks(line);

        let line = shortened(without_border(line), PANIC_WIDTH);
        if line.is_empty() {
            return;
        }

        let current = state.report.as_mut().filter(|report| at <= report.at + JUST_BEFORE);
        match (current, Report::begin(at, &line)) {
            (Some(current), Some(next)) if current.goes_on_with(&next) => current.add(&line),
            (_, Some(next)) => {
                let (announced, _) = std::mem::take(&mut state.announced);
                state.death = if next.is_of_dead_thread() { Death::OfThread } else { announced };
                state.report = Some(next);
            }
            (Some(current), None) => current.add(&line),
            (None, None) => {}
        }
        state.announced = match (announced_death(&line), state.announced) {
            (Death::No, (earlier, lines @ 2..)) => (earlier, lines - 1),
            (death, _) => (death, ANNOUNCED_WITHIN),
        };

        if let Some(error) = recovered_go_error(&line) {
            state.recovered = Some(Panic {
                at,
                cause: EndCause::RuntimeError,
                is_fatal: false,
                ends_with_message: false,
                names_disk_error: false,
                message: shortened(&line, WIDTH),
                site: Some(Site { place: "recover".into(), name: error.into() }),
            });
        }
    }

    /// The panic that has ended a thread, once its report names its place. It is given out once.
    pub(super) fn take_dead_thread(&self) -> Option<Panic> {
        let mut state = lock(&self.0);
        if state.recovered.is_some() {
            return state.recovered.take();
        }

        let is_dead = |report: &Report| match state.death {
            Death::No => false,
            Death::IfCaughtByLibrary => report.begins_in_library(),
            Death::OfRequest | Death::OfThread => true,
        };
        let report = state.report.as_ref().filter(|report| is_dead(report) && report.has_several_lines())?;
        let panic = if state.death == Death::OfThread { report.read_of_thread() } else { report.read() };
        let panic = panic.filter(|panic| panic.site.is_some())?;

        state.death = Death::No;
        Some(panic)
    }

    /// Says that a line that was pushed is of standard error.
    pub fn note_error_line(&self, at: SimTime, line: &str) {
        let line = shortened(line, WIDTH);
        if !line.is_empty() && !line.starts_with([' ', '\t']) {
            lock(&self.0).error_line = Some((at, line));
        }
    }

    /// The last line of all, if it went to standard error just before the exit. That is how a script says why it gives up.
    pub fn parting_error(&self) -> Option<String> {
        let state = lock(&self.0);
        let (at, line) = state.error_line.as_ref()?;
        let is_last = state.lines.back().is_some_and(|(_, last)| last == line);

        (is_last && *at + JUST_BEFORE >= state.exited).then(|| line.clone())
    }

    /// The last line that it has printed.
    pub fn latest_line(&self) -> Option<String> {
        lock(&self.0).lines.back().map(|(_, line)| line.clone())
    }

    pub fn note_sigterm(&self, at: SimTime) {
        lock(&self.0).sigterm = Some(at);
    }

    /// Bytes that it writes to a file, which may be its log.
    pub fn note_file_write(&self, bytes: &[u8]) {
        let mut state = lock(&self.0);
        if state.sigterm.is_some() {
            state.note_panic_marks(&String::from_utf8_lossy(&bytes[..bytes.len().min(WIDTH)]));
        }
    }

    pub fn note_exit(&self, at: SimTime, trap: Option<Trap>) {
        let mut state = lock(&self.0);
        state.exited = at;
        state.trap = trap;
    }

    /// When it has got a SIGTERM from outside.
    pub(super) fn sigterm(&self) -> Option<SimTime> {
        lock(&self.0).sigterm
    }

    pub(super) fn has_panic_mark_after_sigterm(&self) -> bool {
        lock(&self.0).has_panic_mark_after_sigterm
    }

    pub(super) fn trap(&self) -> Option<Trap> {
        lock(&self.0).trap.clone()
    }

    /// The panic that explains the exit. A runtime prints an uncaught exception at the very end.
    pub(super) fn panic(&self) -> Option<Panic> {
        let state = lock(&self.0);
        let report = state.report.as_ref()?;

        let mut panic = report.read()?;

        let just_before = state.lines.iter().filter(|(at, _)| *at <= report.at && report.at <= *at + JUST_BEFORE);
        panic.names_disk_error |=
            disk_stops::is_stop_for_disk_error(&panic, just_before.map(|(_, line)| line.as_str()));

        // An exit hook or another thread can delay the exit for any time.
        let is_last_output = state.lines.back().is_none_or(|(at, _)| *at <= report.at + JUST_BEFORE);
        let is_bug = panic.is_fatal || panic.cause == EndCause::RuntimeError;

        // A program that has gone on to print something else has handled its exception.
        let is_message = |line: &(SimTime, String)| panic.message.starts_with(&line.1);
        let is_handled = state.lines.iter().rposition(is_message).is_some_and(|place| place + 1 < state.lines.len());
        if panic.ends_with_message && is_handled && !is_bug {
            return None;
        }

        let age = if is_bug || is_last_output { RECENT } else { JUST_BEFORE };

        (report.at + age >= state.exited || is_bug && is_last_output).then_some(panic)
    }

    /// The line that most likely says why the program has failed.
    pub fn cause(&self) -> Option<String> {
        let state = lock(&self.0);
        state.severe_line().or_else(|| state.lines_within(JUST_BEFORE).next()).cloned()
    }

    /// As [`Self::cause`], if that line looks like an error.
    pub(super) fn severe_cause(&self) -> Option<String> {
        lock(&self.0).severe_line().cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `old` was printed a minute before the exit, and `last` at the exit.
    fn cause(old: &str, last: &str) -> Option<String> {
        let words = LastWords::default();
        words.push(SimTime::ZERO, old);
        for line in last.lines() {
            words.push(SimTime::from_secs(60), line);
        }

        words.note_exit(SimTime::from_secs(60), None);
        words.cause()
    }

    #[test]
    fn the_cause_is_the_most_severe_recent_line() {
        for (old, last, want) in [
            ("", "ERROR slow\npanic: no commit\n\ngoroutine 1:\nmain.run()\n\tmain.go:3\n", Some("panic: no commit")),
            ("", "Traceback:\n  File x\nValueError: lost\nbye\n", Some("ValueError: lost")),
            ("", "ERROR Main: Fatal error: no port\nWARN onError\n", Some("ERROR Main: Fatal error: no port")),
            ("FATAL: connection lost", "starting\nno such key\n", Some("no such key")),
            ("", "[ERROR] no space\n[ERROR] Aborting\n", Some("[ERROR] no space")),
            ("Welcome", "", None),
        ] {
            assert_eq!(cause(old, last).as_deref(), want);
        }
    }
}
