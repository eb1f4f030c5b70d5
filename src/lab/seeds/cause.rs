//! The cause of a test's failure, for its signature: where it happened, which check failed, or what is stuck.
//!
//! A cause has no host names, times or quoted values, so one bug has one cause on every host and seed.
//! Limit: waits are known by kind only, so two deadlocks on different locks have the same cause.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{set_hook, take_hook};
use std::sync::Once;
use std::time::Duration;

use crate::base::SimTime;
use crate::harness::search::failures::{self, dashed};
use crate::rt::backend::world_now;
use crate::sim::Sim;
use crate::trace::Kind;

/// In a timeout, a task is stuck if it has waited this long. The state of a retry loop differs from seed to seed.
const STUCK_AFTER: Duration = Duration::from_secs(10 * 60);
/// Words of a message that count. Without a location twice as many do.
const WORDS: usize = 6;
/// A signature must fit in a file name.
const LONGEST: usize = 120;

/// What a run records in case it fails.
#[derive(Default, Clone)]
struct Evidence {
    /// The time, message and location of each panic outside guests.
    panics: Vec<(SimTime, String, String)>,
    /// By host: the error that a guest's `main` returned.
    errors: BTreeMap<String, String>,
}

thread_local! {
    static EVIDENCE: RefCell<Option<Evidence>> = const { RefCell::new(None) };
}

fn note(change: impl FnOnce(&mut Evidence)) {
    let _ = EVIDENCE.try_with(|evidence| evidence.borrow_mut().as_mut().map(change));
}

/// Starts to record evidence on this thread.
pub(super) fn watch() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = take_hook();
        set_hook(Box::new(move |panic| {
            if let Some(at) = panic.location() {
                let message = panic.payload_as_str().unwrap_or("a panic without a message");
                note(|all| all.panics.push((world_now(), message.into(), format!("{}:{}", at.file(), at.line()))));
            }
            print(panic);
        }));
    });
    EVIDENCE.set(Some(Evidence::default()));
}

/// Records the line that Rust prints when `main` returns an error. The exit status is 1 for every error.
pub(super) fn observe(host: &str, event: &Kind) {
    match event {
        Kind::Boot(..) => note(|all| drop(all.errors.remove(host))),
        Kind::Log { target, message, .. } if &**target == "stderr" => {
            if let Some(error) = message.strip_prefix("Error: ") {
                note(|all| drop(all.errors.insert(host.into(), error.into())));
            }
        }
        _ => {}
    }
}

/// The signature of a failure.
pub(super) fn signature(sim: &Sim, at: SimTime, message: &str) -> String {
    let evidence = EVIDENCE.with_borrow(Option::clone).unwrap_or_default();
    let hosts = sim.names().borrow().clone();
    let (host, what) = message.strip_prefix('`').and_then(|rest| rest.split_once("` ")).unwrap_or(("", message));
    // These begin with a time, and pass on the program's own message.
    let wrapped = ["panicked at ", "ended at ", "ended before "].iter().any(|start| what.starts_with(start));
    let text = what.split_once(": ").filter(|_| wrapped).map_or(what, |(_, text)| text);
    let location = evidence.location(at, if wrapped { text } else { message });
    let mut name = if let Some(why) = what.strip_prefix("does not end: ") {
        stuck(sim, host, why.starts_with("deadlock"))
    } else if wrapped && (text.starts_with("exit status ") || text.starts_with("killed by signal ")) {
        // The error is in `Debug` form, so its text is quoted.
        let (text, line) = text.split_once("\n  ").map_or((text, None), |(exit, line)| (exit, Some(line)));
        let error = line.or_else(|| evidence.errors.get(host).map(String::as_str));
        let error = error.map(|error| error.replace("\\\"", "`").replace(['"', '{', '(', ')'], " "));
        dashed(&format!("{text} {}", words(&error.unwrap_or_default(), &hosts, 2 * WORDS)))
    } else {
        // The next words of a failed history check are its key.
        let short = location.is_some() || text.starts_with("no linearization");
        words(text, &hosts, if short { WORDS } else { 2 * WORDS })
    };
    name.truncate(LONGEST);
    let name = if name.is_empty() { "failure" } else { &name };
    dashed(&format!("{name} {}", location.map_or("", short_location)))
}

impl Evidence {
    /// The `file:line` of the panic or assertion with this message. Other panics were caught, or their hosts may crash.
    fn location<'a>(&'a self, at: SimTime, message: &'a str) -> Option<&'a str> {
        let same = || self.panics.iter().filter(|(_, text, _)| text == message);
        let panic = same().find(|(time, ..)| *time == at).or_else(|| same().next_back());
        // Guests and `always!` append it to the message.
        let appended = || message.rsplit_once("\n  at ")?.1.lines().next();
        // The lab's own panics only pass failures on.
        let lab = file!().strip_suffix("seeds/cause.rs").unwrap_or(file!());
        panic.map(|(.., location)| location.as_str()).or_else(appended).filter(|location| !location.starts_with(lab))
    }
}

/// The file name and line, with the directories that tell one `mod.rs` or `lib.rs` from another.
fn short_location(location: &str) -> &str {
    let directories = match location.rsplit('/').next().and_then(|file| file.split(':').next()) {
        Some("mod.rs") => 1,
        Some("lib.rs" | "main.rs") => 2,
        _ => 0,
    };
    location.rmatch_indices('/').nth(directories).map_or(location, |(at, _)| &location[at + 1..])
}

/// The first words of a message, without host names, numbers, quoted values, and dumps of structs or lists.
fn words(message: &str, hosts: &[String], most: usize) -> String {
    let mut depth = 0_usize;
    let outside = |c: &char| {
        depth = (depth + usize::from("{[".contains(*c))).saturating_sub(usize::from("}]".contains(*c)));
        depth == 0
    };
    let unquoted = message.lines().next().unwrap_or_default().split(['"', '`']).step_by(2);
    let text: String = unquoted.flat_map(str::chars).filter(outside).collect();
    let is_host = |word: &str| hosts.iter().any(|host| host == word.trim_matches(|c: char| !c.is_alphanumeric()));
    let words = text.split_whitespace().filter(|word| !is_host(word)).map(|word| failures::signature(word, |_| None));
    words.filter(|word| !word.is_empty()).take(most).collect::<Vec<_>>().join("-")
}

/// What the tasks of `host` wait for, and which kinds of lock other hosts wait for. Idle servers' other waits are normal.
fn stuck(sim: &Sim, host: &str, deadlock: bool) -> String {
    let (mut own, mut others) = (BTreeSet::new(), BTreeSet::new());
    for task in sim.lab().world.pending() {
        let lasting = deadlock || sim.lab().now().since(task.since) >= STUCK_AFTER;
        if !lasting || ["time", "its threads"].contains(&task.waits_for) {
            continue;
        }
        if task.host == host {
            own.insert(task.waits_for);
        } else if task.waits_for.split(' ').any(|word| ["lock", "permit"].contains(&word)) {
            others.insert(task.waits_for);
        }
    }
    let list = |before: &str, waits: BTreeSet<&str>| {
        if waits.is_empty() { String::new() } else { format!(" {before} {}", Vec::from_iter(waits).join(" and ")) }
    };
    let kind = if deadlock { "deadlock" } else { "timeout" };
    dashed(&format!("{kind}{}{}", list("on", own), list("peer on", others)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_leave_out_what_differs_between_runs() {
        for (message, want) in [
            ("east: lost \"a red key\" after 3 tries\n  more", "lost-after-tries"),
            ("replicas [One, Two, Three] of `west` differ", "replicas-of-differ"),
            ("write: Os { code: 104, kind: ConnectionReset }", "write-os"),
        ] {
            assert_eq!(words(message, &["east".into()], WORDS), want);
        }
    }

    #[test]
    fn common_file_names_keep_their_directory() {
        let short = ["tests/kv.rs:1", "src/log/mod.rs:2", "/x/db/src/lib.rs:3", "src/main.rs:4"].map(short_location);
        assert_eq!(short, ["kv.rs:1", "log/mod.rs:2", "db/src/lib.rs:3", "src/main.rs:4"]);
    }
}
