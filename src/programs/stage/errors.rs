//! The errors that the team's services log after a fault. A line is new if its service has logged no such line before the first fault.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_lab::base::{HostId, SimTime};

/// The lines of one error, with its stack trace, are at most so far apart.
const GAP: Duration = Duration::from_millis(2);
/// A report has so many lines of one error.
const MOST_LINES: usize = 24;
const WIDTH: usize = 300;
/// A service that logs random words must not fill the memory.
const MOST_TEMPLATES: usize = 10_000;
/// In lower case.
const MARKS: [&str; 11] =
    ["error", "exception", "fail", "fatal", "panic", "refused", "cannot", "can't", "unable", "timeout", "timed out"];

/// The paths of libraries have one of these parts.
const LIBRARIES: [&str; 8] = [
    "/site-packages/",
    "/dist-packages/",
    "/lib/python",
    "/node_modules/",
    "node:internal",
    "/gems/",
    "/pkg/mod/",
    "java.base/",
];
/// It stands for the lines that are left out.
const GAP_MARK: &str = "  ...";

fn is_frame_of_library(line: &str) -> bool {
    line.starts_with([' ', '\t']) && LIBRARIES.iter().any(|part| line.contains(part))
}

/// The words of a line, without those that have a digit. Two lines of one statement mostly have the same template.
fn template_of(line: &str) -> String {
    let words = line.split(|character: char| !character.is_alphanumeric());
    let is_plain = |word: &&str| !word.is_empty() && !word.contains(|character: char| character.is_ascii_digit());
    Vec::from_iter(words.filter(is_plain)).join(" ")
}

/// How surely a line names an error; zero for a line that does not, such as a frame of a stack.
fn rank_of(line: &str) -> u8 {
    if line.starts_with([' ', '\t']) {
        return 0;
    }

    // The line of an exception begins with its class.
    let named = line.trim_start_matches("Caused by: ").split_once(": ");
    let class = named.map(|(class, _)| class).filter(|class| !class.contains(' '));
    let has_mark = |text: &str| MARKS.iter().any(|mark| text.to_lowercase().contains(mark));

    match class {
        Some(class) if class.ends_with("Error") || class.ends_with("Exception") => 3,
        Some(class) if class.contains('.') && class.starts_with(char::is_alphabetic) && !class.contains(':') => 2,
        _ if line.starts_with("During handling of") || line.starts_with("The above exception") => 0,
        _ => u8::from(has_mark(line)),
    }
}

/// Lines that a service has logged at once.
#[derive(Debug, Clone, Default)]
pub struct Logged {
    pub at: SimTime,
    last_line_at: SimTime,
    /// Its first lines and its last ones.
    pub lines: Vec<String>,
    /// The new line that names the error best. Among equals the last one counts, since it names the exception that was not handled.
    pub headline: String,
    rank: u8,
}

impl Logged {
    fn add(&mut self, at: SimTime, line: &str, is_new: bool) {
        let line = &line[..line.floor_char_boundary(WIDTH)];
        self.last_line_at = at;

        // A server that logs one error for each request has no stack trace.
        if self.is_error() && self.lines.len() == 1 && template_of(&self.lines[0]) == template_of(line) {
            return;
        }

        // Python underlines a part of the line before.
        if line.chars().all(|character| " ^~".contains(character)) {
            return;
        }

        while self.lines.len() >= MOST_LINES {
            self.make_room();
        }
        self.lines.push(line.into());

        let rank = rank_of(line);
        if is_new && rank >= self.rank.max(1) {
            self.rank = rank;
            self.headline = line.into();
        }
    }

    /// Drops a frame of a library, since the reader looks for the frames of the application. Without one, drops a line of the middle.
    fn make_room(&mut self) {
        let of_library = self.lines.iter().position(|line| is_frame_of_library(line));
        let first = of_library.unwrap_or(MOST_LINES / 4);

        // Below a frame, Python quotes the source with a deeper indent.
        let indent = |line: &String| line.len() - line.trim_start().len();
        let is_source = |line: &&String| indent(line) > indent(&self.lines[first]);
        let has_source = of_library.is_some() && self.lines.get(first + 1).filter(is_source).is_some();
        let length = if has_source || of_library.is_none() { 2 } else { 1 };

        self.lines.splice(first..first + length, [GAP_MARK.into()]);
        self.lines.dedup_by(|line, before| line == GAP_MARK && before == GAP_MARK);
    }

    const fn is_error(&self) -> bool {
        self.rank > 0
    }
}

#[derive(Default)]
struct Log {
    /// The templates of the lines before the first fault.
    usual: BTreeSet<String>,
    /// The lines that may still go on.
    open: Logged,
    first: Option<Logged>,
    latest: Option<Logged>,
}

impl Log {
    fn close(&mut self) {
        let logged = std::mem::take(&mut self.open);
        if logged.is_error() {
            self.first.get_or_insert_with(|| logged.clone());
            self.latest = Some(logged);
        }
    }
}

/// By host.
#[derive(Default)]
pub struct Errors(RefCell<BTreeMap<HostId, Log>>);

impl Errors {
    pub fn add(&self, host: HostId, at: SimTime, line: &str, has_had_fault: bool) {
        let mut all = self.0.borrow_mut();
        let log = all.entry(host).or_default();
        let template = template_of(line);

        if !has_had_fault {
            if log.usual.len() < MOST_TEMPLATES {
                log.usual.insert(template);
            }
            return;
        }

        if log.open.lines.is_empty() || at > log.open.last_line_at + GAP {
            log.close();
            log.open.at = at;
        }
        if !line.trim().is_empty() {
            log.open.add(at, line, !log.usual.contains(&template));
        }
    }

    /// The first and the latest of a host's new errors.
    pub fn of(&self, host: HostId) -> Option<[Logged; 2]> {
        let mut all = self.0.borrow_mut();
        let log = all.get_mut(&host)?;

        log.close();
        Some([log.first.clone()?, log.latest.clone()?])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `calm` is logged before the fault. Each of `later` is logged at once, a second after the one before.
    fn headlines(calm: &str, later: &[&str]) -> Option<[String; 2]> {
        let errors = Errors::default();
        for line in calm.lines() {
            errors.add(HostId(0), SimTime::ZERO, line, false);
        }
        for (text, second) in later.iter().zip(1..) {
            for line in text.lines() {
                errors.add(HostId(0), SimTime::from_secs(second), line, true);
            }
        }
        errors.of(HostId(0)).map(|both| both.map(|logged| logged.headline))
    }

    #[test]
    fn the_headline_is_the_exception_that_was_not_handled() {
        let python = "ERROR in app: Exception on /notes/7\nTraceback (most recent call last):\n  File \"a.py\", line 3\n\
            OSError: reset\n\nDuring handling of the above exception, another exception occurred:\n\n\
            peewee.InterfaceError: connection already closed\n(Background on this error at: a page)";
        let java = "java.lang.IllegalStateException: no pool\n\tat a.B.c(B.java:3)\nCaused by: java.net.ConnectException: refused";

        assert_eq!(
            headlines("", &[python, "kv.Refused: NOSCRIPT", java]).unwrap(),
            ["peewee.InterfaceError: connection already closed", "Caused by: java.net.ConnectException: refused"]
        );
    }

    #[test]
    fn a_long_trace_keeps_the_frame_of_the_application() {
        let of_library = "  File \"/usr/lib/python3/a.py\", line 1\n    call()\n    ^^^^^^\n".repeat(20);
        let trace = format!("Traceback:\n{of_library}  File \"/app/shop.py\"\n    sell()\n{of_library}KeyError: 7");

        let mut logged = Logged::default();
        for line in trace.lines() {
            logged.add(SimTime::ZERO, line, true);
        }

        assert_eq!(logged.lines[..5], ["Traceback:", GAP_MARK, "  File \"/app/shop.py\"", "    sell()", GAP_MARK]);
        assert_eq!(logged.lines.last().unwrap(), "KeyError: 7");
        assert!(logged.lines.len() <= MOST_LINES);
    }

    #[test]
    fn an_error_that_also_comes_without_a_fault_is_not_new() {
        assert_eq!(headlines("request 12 failed: no favicon", &["request 97 failed: no favicon", "stopping"]), None);
    }
}
