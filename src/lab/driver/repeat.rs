//! Runs a seed a second time, and says how the two runs differ.

use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use super::system::{Ending, Fingerprint, Input, Run, Start, SystemUnderTest};
use crate::harness::search::files;
use crate::trace::diff::first_difference;

/// A hunt repeats one run in so many.
pub const REPEAT_EVERY: u64 = 50;
/// Common lines before the first difference of two traces.
const CONTEXT: usize = 12;

/// How two runs of one seed differ.
#[derive(Debug)]
pub struct Difference {
    /// The hashes of their traces.
    pub hashes: [String; 2],
    /// The first line of the traces that differs, or else the first field of the results.
    pub detail: String,
    /// The traces that show it. They are temporary files.
    pub traces: Option<[PathBuf; 2]>,
}

impl Difference {
    /// The detail, and where the traces are.
    pub fn text(&self) -> String {
        match &self.traces {
            Some([left, right]) => format!("{}\ntraces: {} {}", self.detail, left.display(), right.display()),
            None => self.detail.clone(),
        }
    }
}

/// Runs the input of `first` again, from nothing and in other surroundings. Returns `first` if the two runs agree.
pub fn repeat<S: SystemUnderTest>(system: &S, input: &Input, first: Run<S::Outcome>) -> Run<S::Outcome> {
    let Some(expected) = &first.fingerprint else { return first };

    let mut second = system.run(input, &Start { is_fresh: true, is_elsewhere: true, trace: None });
    if second.fingerprint.as_ref() == Some(expected) {
        return first;
    }

    let difference = match (&mut second.ending, &second.fingerprint) {
        (Ending::Void(why), _) => {
            *why += " in its second run, but not in its first";
            return second;
        }
        // It was killed, and its failure says so.
        (_, None) => return second,
        (_, Some(found)) => find_difference(system, input, [expected, found]),
    };
    system.nondeterministic(first.outcome, difference)
}

fn find_difference<S: SystemUnderTest>(system: &S, input: &Input, [left, right]: [&Fingerprint; 2]) -> Difference {
    let hashes = [left.trace_hash.clone(), right.trace_hash.clone()];
    if left.trace_hash == right.trace_hash {
        return Difference { hashes, detail: differing_field(left, right), traces: None };
    }

    // Traces are large, so only two more runs write them.
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let pair = COUNT.fetch_add(1, Ordering::Relaxed);
    let traces = ["left", "right"].map(|side| files::scratch(&format!("{}-{pair}-{side}.trace", input.seed)));
    for (trace, is_elsewhere) in traces.iter().zip([false, true]) {
        system.run(input, &Start { is_fresh: true, is_elsewhere, trace: Some(trace.clone()) });
    }

    let open = |path| File::open(path).map(BufReader::new);
    let detail = match open(&traces[0]).and_then(|left| first_difference(left, open(&traces[1])?, CONTEXT)) {
        Ok(Some(difference)) => return Difference { hashes, detail: difference.to_string(), traces: Some(traces) },
        Ok(None) => "the next two runs were the same".into(),
        Err(error) => format!("the traces cannot be read: {error}"),
    };

    for trace in &traces {
        files::remove(trace);
    }
    Difference { hashes, detail, traces: None }
}

fn differing_field(left: &Fingerprint, right: &Fingerprint) -> String {
    for (field, value) in left.result.as_object().into_iter().flatten() {
        let other = &right.result[field];
        if value != other {
            return format!("the traces are equal, but `{field}` of the outcomes differs\n  - {value}\n  + {other}");
        }
    }
    "the traces are equal, but the outcomes differ".into()
}
