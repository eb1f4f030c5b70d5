//! Recognizes the errors that a process survives, because they end only a thread, a task or a request.

use super::panics::RUNTIME_TYPES;

/// What Python and asyncio print before the traceback of an exception that has ended a thread or a task.
const UNCAUGHT_IN_THREAD: [&str; 2] = ["Exception in thread ", "exception was never retrieved"];
/// What they and the usual servers print if it has ended only a request or a callback.
const UNCAUGHT: [&str; 7] = [
    "Exception ignored in ",
    "Exception in callback ",
    "Unhandled exception in client_connected_cb",
    "Fatal error: protocol.",
    "Exception occurred during processing of request",
    "Exception in ASGI application",
    "Exception calling application",
];
/// Servers print these too, but so may a program that has caught its exception.
const MAYBE_UNCAUGHT: [&str; 4] =
    ["Error handling request", "Exception on /", "Internal Server Error: /", "Uncaught exception "];
/// Only Go's runtime words an error so.
const GO_ERRORS: [&str; 5] = [
    "runtime error: invalid memory address",
    "runtime error: index out of range",
    "runtime error: slice bounds out of range",
    "runtime error: integer divide by zero",
    "assignment to entry in nil map",
];

/// Whether a traceback is that of a thread, a task or a request that has died.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
pub enum Death {
    #[default]
    No,
    /// Only if the traceback begins in a library, since that is where the exception was caught.
    IfCaughtByLibrary,
    OfRequest,
    OfThread,
}

/// What this line says about a traceback that follows it.
pub fn announced_death(line: &str) -> Death {
    // Most lines have neither word, and are then searched only twice.
    let is_candidate = line.contains("xception") || line.contains("rror");
    let has_any = |marks: &[&str]| is_candidate && marks.iter().any(|mark| line.contains(mark));

    if has_any(&UNCAUGHT_IN_THREAD) {
        Death::OfThread
    } else if has_any(&UNCAUGHT) {
        Death::OfRequest
    } else if has_any(&MAYBE_UNCAUGHT) {
        Death::IfCaughtByLibrary
    } else {
        Death::No
    }
}

/// A line of one exception of a Python group, without the border of that group.
pub fn without_border(line: &str) -> &str {
    line.strip_prefix("    ").and_then(|rest| rest.trim_start().strip_prefix("| ")).unwrap_or(line)
}

/// The message of a panic that Go's HTTP server has recovered from. Its stack follows.
pub fn panic_of_go_handler(line: &str) -> Option<&str> {
    let (_, peer_and_message) = line.split_once(": panic serving ")?;
    Some(peer_and_message.split_once(": ")?.1)
}

/// The runtime error of Go that a program has recovered from, and logs in a form of its own.
pub fn recovered_go_error(line: &str) -> Option<&'static str> {
    let is_candidate = line.contains("runtime error: ") || line.contains("nil map");
    if !is_candidate || line.trim_start().starts_with("panic: ") || panic_of_go_handler(line).is_some() {
        return None;
    }
    GO_ERRORS.into_iter().find(|error| line.contains(error))
}

/// The type of the runtime error that this line of a stack trace names.
pub fn logged_runtime_error(line: &str) -> Option<&str> {
    let name = line.split([':', ' ', '\n']).next()?.rsplit('.').next()?;
    let is_type = name.ends_with("Error") || name.ends_with("Exception");

    (is_type && RUNTIME_TYPES.iter().any(|known| name.contains(known))).then_some(name)
}

#[cfg(test)]
mod tests {
    use stormglass_lab::base::SimTime;

    use super::super::LastWords;

    /// The cause and the place of each thread that has died.
    fn deaths(printed: &str) -> Vec<String> {
        let words = LastWords::default();

        let mut deaths = Vec::new();
        for line in printed.lines() {
            words.push(SimTime::ZERO, line);
            deaths.extend(words.end_of_thread().map(|end| format!("{:?} {}", end.cause, end.site.unwrap().place)));
        }
        deaths
    }

    #[test]
    fn a_panic_that_go_has_recovered_from_is_placed_below_the_recovery() {
        let stack = "goroutine 6 [running]:\nnet/http.(*conn).serve.func1()\n\t/go/server.go:1907 +0xbd\n\
                     panic({0x6b, 0x9a})\n\t/go/panic.go:860 +0x13a\nmain.get(0x1)\n\t/src/main.go:12 +0x1d";
        let served = |message: &str| deaths(&format!("12:00 http: panic serving 10.0.0.2:4: {message}\n{stack}"));

        assert_eq!(served("runtime error: index out of range [3]"), ["RuntimeError /src/main.go:12"]);
        assert_eq!(served("no leader"), ["Panic /src/main.go:12"]);
        assert_eq!(deaths("recovered: runtime error: index out of range [3]"), ["RuntimeError recover"]);
        assert!(deaths(&format!("panic: runtime error: index out of range [3]\n{stack}")).is_empty());
    }

    #[test]
    fn only_an_uncaught_exception_ends_a_task() {
        let traceback = "Traceback (most recent call last):\n  File \"/a.py\", line 4, in get\nKeyError: 'k'";

        let task = format!("Task exception was never retrieved\nfuture: <Task finished>\n{traceback}");
        assert_eq!(deaths(&format!("{task}\nbad request\n{traceback}")), ["RuntimeError /a.py:4"]);

        let member = traceback.replace('\n', "\n    | ");
        let group =
            format!("  + Exception Group Traceback (most recent call last):\n  +-+------ 1 ------\n    | {member}");
        assert_eq!(deaths(&task.replace(traceback, &group)), ["RuntimeError /a.py:4"]);

        let thread = format!("Exception in thread Thread-1:\n{}", traceback.replace("KeyError", "ConnectionError"));
        assert_eq!(deaths(&thread), ["Deliberate /a.py:4"]);
        assert!(deaths(&thread.replace("in thread Thread-1", "in ASGI application")).is_empty());

        let request = format!("Error handling request\n{traceback}");
        assert!(deaths(&request).is_empty());
        assert_eq!(deaths(&request.replace("/a.py", "/site-packages/web.py")).len(), 1);
    }
}
