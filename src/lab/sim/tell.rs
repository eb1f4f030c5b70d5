//! What a test says: its log, and what is wrong. Standard error, as all tests write.
#![expect(clippy::disallowed_macros, reason = "the door of tests to their reader")]

use super::failure::{FailureKind, end_as_void};

/// Says something.
pub fn say(what: &str) {
    eprintln!("{what}");
}

/// Warns, also where the test harness hides the output of passing tests.
pub fn warn(what: &str) {
    let _ = std::io::Write::write_all(&mut std::io::stderr(), format!("warning: {what}\n").as_bytes());
}

/// Answers the process that started this one.
pub fn answer(what: &str) {
    println!("{what}");
}

/// The same, for many answers.
pub(crate) fn answers() -> impl std::io::Write {
    std::io::stdout()
}

/// How a mistake of the test itself begins, which no planted bug explains.
pub const MISTAKE: &str = "mistake in the test: ";

/// Ends the test, for it cannot be carried out as it is written.
pub fn mistake(what: &str) -> ! {
    end_as_void(FailureKind::Mistake, what)
}

/// Ends the test with a text for its reader, where a panic would add a place in the simulator that helps nobody.
pub fn fail(what: &str) -> ! {
    say(what);
    std::panic::resume_unwind(Box::new(what.to_owned()))
}
