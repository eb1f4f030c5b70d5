//! Reads the report that a runtime prints when a program panics: whether that is a runtime error, and where it happened.

use stormglass_lab::__private::{EndCause, Site, names_disk_error};
use stormglass_lab::base::SimTime;

use super::survived::panic_of_go_handler;

/// The lines of a report that are read. The first stack comes well within them.
const LINES: usize = 400;

/// How Go and Rust name the errors that no program means.
const RUNTIME_ERRORS: [&str; 16] = [
    "runtime error: ",
    "assignment to entry in nil map",
    "interface conversion: ",
    "of closed channel",
    "on closed channel",
    "of nil channel",
    "panic: sync: ",
    "panic: reflect",
    "index out of bounds",
    "on a `None` value",
    "with overflow",
    "attempt to divide by zero",
    "out of range for slice",
    "already borrowed",
    "already mutably borrowed",
    "entered unreachable code",
];
/// Parts of the types of such errors in Python, Java, .NET, JavaScript, Ruby, PHP and C++.
pub const RUNTIME_TYPES: [&str; 31] = [
    "Bad file descriptor",
    "AttributeError",
    "TypeError",
    "KeyError",
    "IndexError",
    "NameError",
    "UnboundLocalError",
    "ZeroDivisionError",
    "OverflowError",
    "FloatingPointError",
    "FloatDomainError",
    "DivisionByZeroError",
    "NoSuchMethodError",
    "NoSuchFieldError",
    "NoClassDefFoundError",
    "RecursionError",
    "ReferenceError",
    "RangeError",
    "NoMethodError",
    "NullPointer",
    "NullReference",
    "OutOfBounds",
    "OutOfRange",
    "ClassCast",
    "InvalidCast",
    "Arithmetic",
    "DivideByZero",
    "ConcurrentModification",
    "StackOverflow",
    "out_of_range",
    "bad_optional_access",
];
/// How a recovered Go program, a sanitizer and Perl name such an error in their last line.
const LAST_RUNTIME_ERRORS: [&str; 5] = [
    "runtime error: ",
    "Can't call method ",
    "Can't locate object method ",
    "Can't use an undefined value ",
    "Undefined subroutine ",
];
/// A script that leaves an error of the system uncaught only passes it on, as one does that waits for a server.
const SYSTEM_ERRORS: [&str; 18] = [
    "CalledProcessError",
    "urllib.error.",
    "urllib3.exceptions.",
    "requests.exceptions.",
    "http.client.",
    "httpx.",
    "[Errno ",
    "ConnectionError",
    "TimeoutError",
    "socket.timeout",
    "OperationalError",
    "RemoteDisconnected",
    "KeyboardInterrupt",
    "java.io.",
    "java.net.",
    "Errno::",
    "ECONN",
    "ENOTFOUND",
];
/// How C and C++ programs report a failed assertion, and PostgreSQL and Erlang a panic.
const ASSERTIONS: [&str; 8] = [
    "Assertion `",
    "Assertion failed",
    "Assertion failure",
    "' is not true",
    "Check failed: ",
    "Guru Meditation",
    "PANIC: ",
    "Crash dump is being written",
];
/// With these levels of their logs, PostgreSQL and InnoDB abort on purpose.
const FATAL_LOGS: [&str; 2] = [" PANIC:  ", "ib::fatal triggered"];
/// Parts of the names of functions that only report the error of their caller.
const HELPERS: [&str; 7] = ["panic", "fatal", "abort", "assert", "must", "raise", "errfinish"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Runtime {
    Go,
    /// Go's HTTP server has recovered from the panic.
    GoHandler,
    Rust,
    Native,
    Python,
    /// Java, .NET, JavaScript and PHP print an exception, and then its stack from the innermost frame on.
    Managed,
    /// Node prints its version after an uncaught exception, and nothing before it.
    MaybeNode,
    Ruby,
}

/// The lines that a runtime has printed from the start of a panic on.
pub struct Report {
    runtime: Runtime,
    pub at: SimTime,
    lines: Vec<String>,
}

/// What a report says.
pub struct Panic {
    pub at: SimTime,
    pub cause: EndCause,
    /// Whether no correct program prints such a report and goes on.
    pub is_fatal: bool,
    /// Whether its runtime prints the message last, if the error ends the program.
    pub ends_with_message: bool,
    pub names_disk_error: bool,
    pub message: String,
    pub site: Option<Site>,
}

fn has_any(line: &str, marks: &[&str]) -> bool {
    marks.iter().any(|mark| line.contains(mark))
}

pub fn names_runtime_error(line: &str) -> bool {
    let is_unknown_command =
        line.ends_with(": command not found") || line.ends_with(": not found") && line.contains("sh: ");
    has_any(line, &LAST_RUNTIME_ERRORS) || is_unknown_command
}

pub fn is_helper(function: &str) -> bool {
    let name = function.rsplit(['.', ':', '/']).next().unwrap_or_default().to_ascii_lowercase();
    has_any(&name, &HELPERS) || ["check", "die", "fail"].contains(&name.as_str())
}

fn runtime_of(line: &str) -> Option<Runtime> {
    let is_type = |word: &str| word.ends_with("Error") && word.chars().all(char::is_alphanumeric);

    if line.starts_with("panic: ")
        || line.starts_with("fatal error: ")
        || has_any(line, &[r#""level":"panic""#, "level=panic"])
    {
        Some(Runtime::Go)
    } else if line.contains(" panicked at ") && line.contains("thread '") {
        Some(Runtime::Rust)
    } else if line.starts_with("terminate called ") || has_any(line, &ASSERTIONS) {
        Some(Runtime::Native)
    } else if line.ends_with("Traceback (most recent call last):") {
        Some(Runtime::Python)
    } else if line.starts_with("Exception in thread \"")
        || line.starts_with("Unhandled exception. ")
        || line.contains("Fatal error:  Uncaught ")
    {
        Some(Runtime::Managed)
    } else if line.contains(".rb:") && line.contains(":in ") && line.ends_with(')') && !line.starts_with('\t') {
        Some(Runtime::Ruby)
    } else {
        // Node puts an error without a stack into brackets.
        line.trim_start_matches('[').split([':', ' ']).next().is_some_and(is_type).then_some(Runtime::MaybeNode)
    }
}

/// The first `FILE.EXTENSION:LINE` of a text.
fn file_and_line(text: &str) -> Option<String> {
    text.split([' ', '\t', '(', ')', '#', '\'', '[', ']']).find_map(|word| {
        let mut parts = word.trim_start_matches("file://").split(':');
        let file = parts.next().filter(|file| file.contains(char::is_alphabetic))?;
        let line = parts.next()?.trim_end_matches(',').parse::<u32>().ok()?;

        (file.contains('.') || file.starts_with('<')).then(|| format!("{file}:{line}"))
    })
}

impl Report {
    /// The report that begins with this line, if one does.
    pub fn begin(at: SimTime, line: &str) -> Option<Self> {
        if let Some(message) = panic_of_go_handler(line) {
            return Some(Self { runtime: Runtime::GoHandler, at, lines: vec![format!("panic: {message}")] });
        }
        Some(Self { runtime: runtime_of(line)?, at, lines: vec![line.into()] })
    }

    pub fn add(&mut self, line: &str) {
        if self.lines.len() < LINES {
            self.lines.push(line.into());
        }
    }

    /// Whether a report that begins right after it belongs to it. The first of several panics is their cause.
    pub fn goes_on_with(&self, next: &Self) -> bool {
        let is_chained = self
            .lines
            .last()
            .is_some_and(|line| line.contains(" the above exception") || line.starts_with("The above exception"));

        match (self.runtime, next.runtime) {
            (Runtime::MaybeNode, _) => false,
            (_, Runtime::MaybeNode) => true,
            (Runtime::Python, Runtime::Python) => {
                is_chained || self.lines.last().is_some_and(|line| line.contains("+------"))
            }
            _ => self.is_fatal(),
        }
    }

    pub const fn is_fatal(&self) -> bool {
        matches!(self.runtime, Runtime::Go | Runtime::Rust | Runtime::Native)
    }

    /// Whether the outermost frame of a Python traceback is that of an installed package.
    pub fn begins_in_library(&self) -> bool {
        self.lines.get(1).is_some_and(|frame| frame.contains("-packages/"))
    }

    pub const fn has_several_lines(&self) -> bool {
        self.lines.len() > 1
    }

    /// Whether its runtime prints such a report only for a thread that has died. The process may go on.
    pub fn is_of_dead_thread(&self) -> bool {
        matches!(self.runtime, Runtime::Rust | Runtime::GoHandler)
            || self.runtime == Runtime::Managed && self.lines[0].starts_with("Exception in thread")
    }

    /// None if the lines only looked like a panic.
    pub fn read(&self) -> Option<Panic> {
        self.read_as(false)
    }

    /// An error of the system has no place if it ends a program, which only passes it on. A thread that ends so is gone
    /// for good, and its place tells which one it was.
    pub fn read_of_thread(&self) -> Option<Panic> {
        self.read_as(true)
    }

    fn read_as(&self, is_of_thread: bool) -> Option<Panic> {
        let (message, place, cause) = match self.runtime {
            Runtime::Go | Runtime::GoHandler => self.read_go()?,
            Runtime::Rust => self.read_rust(),
            Runtime::Native if has_any(&self.lines[0], &FATAL_LOGS) => {
                (self.lines[0].clone(), file_and_line(&self.lines[0]), EndCause::Deliberate)
            }
            Runtime::Native => (self.lines[0].clone(), file_and_line(&self.lines[0]), cause_of_type(&self.lines[0])),
            Runtime::Python => self.read_python()?,
            Runtime::MaybeNode if !self.lines.iter().any(|line| line.starts_with("Node.js v")) => return None,
            Runtime::Managed | Runtime::MaybeNode | Runtime::Ruby => self.read_exception(),
        };

        let site = place
            .filter(|_| cause != EndCause::Deliberate || self.runtime == Runtime::Native || is_of_thread)
            .map(|place| Site { name: self.name(&message, &place, cause), place });
        let names_disk_error = self.lines.iter().any(|line| names_disk_error(line));
        Some(Panic {
            at: self.at,
            cause,
            is_fatal: self.is_fatal(),
            ends_with_message: self.runtime == Runtime::Python,
            names_disk_error,
            message,
            site,
        })
    }

    /// The part of a message that does not vary with the data. A place that passes errors on needs their text.
    fn name(&self, message: &str, place: &str, cause: EndCause) -> String {
        let exception = || {
            message
                .split([' ', ':', '(', ')'])
                .find(|word| word.contains("Error") || word.ends_with("Exception") && *word != "Exception")
        };

        match self.runtime {
            Runtime::Go | Runtime::GoHandler if cause == EndCause::RuntimeError => {
                message.split(['[', '0']).next().unwrap_or_default().into()
            }
            Runtime::Go | Runtime::GoHandler => message.into(),
            Runtime::Rust if place.starts_with("/rustc/") || place.starts_with("library/") => message.into(),
            Runtime::Rust => format!("panic {}", message.split_once("`Err` value: ").map_or("", |(_, error)| error)),
            Runtime::Native => "assertion".into(),
            _ => exception().and_then(|word| word.rsplit('.').next()).unwrap_or("exception").into(),
        }
    }

    fn has_runtime_error(&self) -> bool {
        self.lines.iter().any(|line| has_any(line, &RUNTIME_ERRORS))
    }

    /// Each frame is a line with the function, and an indented one with the file.
    fn read_go(&self) -> Option<(String, Option<String>, EndCause)> {
        // The frames above the call of `panic` are those of the recovery.
        let first_frame = if self.runtime == Runtime::GoHandler { "panic(" } else { "goroutine " };
        let stack = self.lines.iter().position(|line| line.starts_with(first_frame));
        let is_thrown = self.lines[0].starts_with("fatal error: ");
        if is_thrown && stack.is_none() {
            return None;
        }

        let is_of_program = |frame: &&[String]| {
            let function = frame[0].rsplit_once('(').map_or(&*frame[0], |(function, _)| function);
            let is_library =
                ["runtime.", "log.", "sync.", "reflect.", "internal/"].iter().any(|start| function.starts_with(start));
            frame[1].starts_with('\t')
                && !is_library
                && !is_helper(function)
                && !has_any(function, &["go.uber.org/zap", "logrus", "capnslog"])
        };
        let frame = self.lines[stack.unwrap_or(self.lines.len())..].windows(2).find(is_of_program);

        let message = self.lines.iter().find(|line| line.starts_with("panic: ")).unwrap_or(&self.lines[0]);
        let cause = if is_thrown || self.has_runtime_error() { EndCause::RuntimeError } else { EndCause::Panic };
        Some((message.clone(), frame.and_then(|frame| file_and_line(&frame[1])), cause))
    }

    /// The message is on the second line, and before Rust 1.73 on the first.
    fn read_rust(&self) -> (String, Option<String>, EndCause) {
        let first = &self.lines[0];
        let message = self.lines.get(1).filter(|_| first.ends_with(':')).unwrap_or(first);
        let place = first.rsplit([' ']).next().and_then(file_and_line);

        (message.clone(), place, if self.has_runtime_error() { EndCause::RuntimeError } else { EndCause::Panic })
    }

    /// The innermost frame is the last one, and the exception follows it.
    fn read_python(&self) -> Option<(String, Option<String>, EndCause)> {
        let is_frame = |line: &&String| line.starts_with("  File \"");
        let last_frame = self.lines.iter().rposition(|line| is_frame(&line))?;
        let message = self.lines[last_frame..].iter().find(|line| !line.starts_with(' '))?;

        let is_of_program = |line: &&String| {
            !line.contains("/lib/python3") && !line.contains("\"<frozen") || line.contains("-packages/")
        };
        let place_of = |line: &String| {
            let (file, rest) = line.trim_start_matches("  File \"").split_once("\", line ")?;
            let (number, function) = rest.split_once(", in ").unwrap_or((rest, ""));
            (!is_helper(function)).then(|| format!("{file}:{number}"))
        };
        let place = self.lines.iter().rev().filter(is_frame).filter(is_of_program).find_map(place_of);
        Some((message.clone(), place, cause_of_type(message)))
    }

    /// The last cause is where it began. Node's `fetch` wraps each error of the network in a `TypeError`.
    fn read_exception(&self) -> (String, Option<String>, EndCause) {
        let may_wrap = self.lines[0].trim_start_matches('[').starts_with("TypeError: ");
        let is_cause = |line: &String| line.starts_with("Caused by: ") || may_wrap && line.starts_with("  [cause]: ");
        let origin = self.lines.iter().rposition(is_cause).unwrap_or(0);
        let message = self.lines[origin].trim_start_matches("  [cause]: ").trim_start_matches('[');

        let is_of_program = |line: &&String| !has_any(line, &["at java.", "at jdk.", "at sun.", "node:", "at System."]);
        let frames =
            self.lines[origin + 1..].iter().filter(|line| line.trim_start().starts_with("at ")).filter(is_of_program);
        let own = (self.runtime == Runtime::Ruby || message.contains(".php:")).then_some(message);
        let mut lines = own.into_iter().chain(frames.map(String::as_str));
        let place = lines.find_map(|line| file_and_line(&line.replace(":line ", ":")));

        (message.into(), place, cause_of_type(message))
    }
}

fn cause_of_type(message: &str) -> EndCause {
    if has_any(message, &RUNTIME_TYPES) {
        EndCause::RuntimeError
    } else if has_any(message, &SYSTEM_ERRORS) {
        EndCause::Deliberate
    } else {
        EndCause::Panic
    }
}

#[cfg(test)]
mod tests {
    use super::super::LastWords;
    use super::*;

    /// The cause, the name and the place.
    fn read(printed: &str) -> String {
        let words = LastWords::default();
        for line in printed.lines() {
            words.push(SimTime::ZERO, line);
        }

        let Some(panic) = words.panic() else { return "none".into() };
        let site = panic.site.map(|site| format!(" {} at {}", site.name.trim(), site.place));
        format!("{:?}{}", panic.cause, site.unwrap_or_default())
    }

    #[test]
    fn each_runtime_tells_the_place_of_a_panic() {
        for (printed, want) in [
            (
                "panic: runtime error: index out of range [5] with length 3\n\ngoroutine 1 [running]:\nmain.replay(...)\n\t/src/log.go:12 +0x1d",
                "RuntimeError panic: runtime error: index out of range at /src/log.go:12",
            ),
            (
                "panic: no commit\n\ngoroutine 7 [running]:\nlog.Panicf({0x1})\n\t/go/log.go:391 +0x67\nmain.must(...)\n\t/a.go:3\nmain.(*s).run(0x1)\n\t/a.go:9 +0x1",
                "Panic panic: no commit at /a.go:9",
            ),
            ("fatal error: cannot open the log", "none"),
            ("thread 'main' (7) panicked at src/log.rs:4:9:\nkey a is lost", "Panic panic at src/log.rs:4"),
            ("thread 'a' panicked at 'index out of bounds: 3', src/log.rs:4:9", "RuntimeError panic at src/log.rs:4"),
            ("db: log.c:12: flush: Assertion `len > 0' failed.", "Panic assertion at log.c:12"),
            (
                "Traceback (most recent call last):\n  File \"/app/a.py\", line 9, in <module>\n    get()\n  File \"/app/a.py\", line 4, in get\nKeyError: 'k'",
                "RuntimeError KeyError at /app/a.py:4",
            ),
            (
                "Traceback (most recent call last):\n  File \"<string>\", line 1\nConnectionRefusedError: [Errno 111] refused",
                "Deliberate",
            ),
            (
                "Exception in thread \"main\" java.lang.RuntimeException: x\n\tat a.B.run(B.java:3)\nCaused by: java.lang.NullPointerException\n\tat java.base/X.y(X.java:1)\n\tat a.C.get(C.java:7)",
                "RuntimeError NullPointerException at C.java:7",
            ),
            (
                "TypeError: x is undefined\n    at get (/app/a.js:3:9)\n\nNode.js v20.1.0",
                "RuntimeError TypeError at /app/a.js:3",
            ),
            ("[TypeError: fetch failed] {\n  [cause]: Error: connect ECONNREFUSED\n}\nNode.js v26.1.0", "Deliberate"),
            (
                "[TypeError: Failed to parse URL] {\n  [cause]: TypeError: Invalid URL\n      at g (/app/b.js:7:1)\n}\nNode.js v26.1.0",
                "RuntimeError TypeError at /app/b.js:7",
            ),
            (
                "AssertionError: no\n    at f (/app/a.js:3:9) {\n  [cause]: Error: connect ECONNREFUSED\n}\nNode.js v26.1.0",
                "Panic AssertionError at /app/a.js:3",
            ),
            ("TypeError: logged, and survived", "none"),
            ("a.rb:3:in `get': undefined method `x' for nil (NoMethodError)", "RuntimeError NoMethodError at a.rb:3"),
        ] {
            assert_eq!(read(printed), want);
        }
    }
}
