//! What a script looks for, as read from the report of the simulated failure.

use crate::scenario::System;
use crate::{Outcome, Verdict};

/// A logged line is known by so many of its words.
const MOST_WORDS: usize = 8;

#[derive(Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The tests or the `http` workload do not recover.
    NoRecovery,
    /// A container stays down or unhealthy.
    NotReady,
    /// A page stays broken. Without a path, its port takes no connection.
    Port {
        host: String,
        port: u16,
        path: Option<String>,
        worst_status: u16,
    },
    LostWrites,
    DoubledWrites,
    /// Without codes, the container goes on.
    Crash {
        host: String,
        codes: Vec<i32>,
        words: String,
    },
}

fn between<'t>(text: &'t str, before: &str, after: &str) -> Option<&'t str> {
    Some(text.split_once(before)?.1.split_once(after)?.0)
}

/// The words of a logged line that another run logs too. A time, an address or a masked secret would differ.
fn lasting_words(line: &str) -> String {
    let is_lasting = |word: &&str| word.len() > 3 && word.chars().all(|character| character.is_ascii_alphabetic());
    let words = line.split(' ').map(|word| word.trim_matches([':', ',', '.', '\'', '"', '(', ')']));
    Vec::from_iter(words.filter(is_lasting).take(MOST_WORDS)).join(" ")
}

fn of_crash(message: &str) -> Option<Symptom> {
    let mut lines = message.lines();
    let first = lines.next()?;
    let host = between(first, "`", "`")?.into();

    let is_own_end = first.contains(" with an error: ");
    let number: Option<i32> = first.rsplit(' ').next()?.parse().ok();
    let codes = match number.filter(|_| is_own_end) {
        Some(code) if first.contains("exit status") => vec![code],
        // Linux turns the `abort` of a process 1 into SIGSEGV.
        Some(libc::SIGABRT) => vec![128 + libc::SIGABRT, 128 + libc::SIGSEGV],
        Some(signal) => vec![128 + signal],
        None => Vec::new(),
    };

    let is_logged =
        |line: &&str| !["its ", "a thread of ", "at ", "the probe "].iter().any(|own| line.starts_with(own));
    let words = lasting_words(lines.next().map(str::trim).filter(is_logged).unwrap_or_default());
    (!codes.is_empty() || !words.is_empty()).then_some(Symptom::Crash { host, codes, words })
}

fn of_port(line: &str) -> Option<Symptom> {
    let host = between(line, "`", "`")?.into();
    let port = between(line, " on port ", " after the faults")?.parse().ok()?;

    let path = between(line, "does not serve `GET ", "` on port").map(String::from);
    let worst_status = if path.is_some() || line.contains("a client error") { 399 } else { 499 };
    let path = path.or_else(|| (!line.contains("takes no connection")).then(|| "/".into()));
    Some(Symptom::Port { host, port, path, worst_status })
}

impl Symptom {
    /// None for a failure that needs a check which scripts lack, such as that of a database's workload.
    pub fn of(outcome: &Outcome) -> Option<Self> {
        Self::read(outcome.verdict, &outcome.message)
    }

    fn read(verdict: Verdict, message: &str) -> Option<Self> {
        let line = message.lines().next()?;
        let of_http = line.strip_prefix(&format!("{} ", System::Http));

        match (verdict, of_http) {
            (Verdict::Crash, _) => of_crash(message),
            (Verdict::SafetyViolation | Verdict::DataLoss, Some(what)) if what.starts_with("lost ") => {
                Some(Self::LostWrites)
            }
            (Verdict::SafetyViolation, Some(what)) if what.starts_with("has keys twice") => Some(Self::DoubledWrites),
            (Verdict::LivenessViolation, Some(what)) => {
                let is_of_new_writes = what.starts_with("does not serve") || what.starts_with("shows none");
                is_of_new_writes.then_some(Self::NoRecovery)
            }
            (Verdict::LivenessViolation, None) if line.starts_with("the test") => Some(Self::NoRecovery),
            (Verdict::LivenessViolation, None) if line.contains("` is not ready after the faults") => {
                Some(Self::NotReady)
            }
            (Verdict::LivenessViolation, None) if !line.contains("a blank page") => of_port(line),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_is_known_by_its_code_and_by_the_words_that_last() {
        let message =
            "`web` ended at 5.1 with an error: exit status 3\n  12:00:01 cannot reach 10.0.0.2: ${KEY} refused";
        let crash = Symptom::Crash { host: "web".into(), codes: vec![3], words: "cannot reach refused".into() };
        assert_eq!(Symptom::read(Verdict::Crash, message), Some(crash));

        let silent_child = "`web` has a child process `sh` that crashed at 5.1: killed by signal 11";
        assert_eq!(Symptom::read(Verdict::Crash, silent_child), None);
    }

    #[test]
    fn a_script_checks_that_tests_recover_and_not_what_they_get_during_a_fault() {
        let stuck = "the test `api.buy` fails after the faults: it is skipped";
        assert_eq!(Symptom::read(Verdict::LivenessViolation, stuck), Some(Symptom::NoRecovery));

        let wrong = "the test `api.login` gets a wrong answer at 5.100: expected 403, got 200";
        assert_eq!(Symptom::read(Verdict::SafetyViolation, wrong), None);
    }
}
