//! The signatures of a failure: where it happened, which check failed, or what is stuck.
//!
//! A signature has no host names, times or quoted values, so one bug has one signature on every host and seed.
//! Limit: waits are known by kind only, so two deadlocks on different locks have the same cause.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{set_hook, take_hook};
use std::sync::Once;
use std::time::Duration;

use stormglass_rt::__private::masked;

use super::Sim;
use super::failure::{Evidence, Failure, FailureKind};
use super::process_end::{ProcessEnd, Site};
use crate::base::SimTime;
use crate::harness::search::failures::{self, dashed};
use crate::rt::backend::world_now;
use crate::trace::Kind;

/// In a timeout, a task is stuck if it has waited this long. The state of a retry loop differs from seed to seed.
const STUCK_AFTER: Duration = Duration::from_secs(10 * 60);
/// Words of a message that count. Without a location twice as many do.
const WORDS: usize = 6;
/// A signature must fit in a file name.
const LONGEST: usize = 120;
const LONGEST_PLACE: usize = 80;

/// What a run records in case it fails.
#[derive(Default)]
struct Clues {
    /// The time, message and location of each panic outside guests.
    panics: Vec<(SimTime, String, String)>,
    /// By host: the error that a guest's `main` returned.
    errors: BTreeMap<String, String>,
    /// By host: the last line of its standard error.
    last_lines: BTreeMap<String, String>,
}

thread_local! {
    static CLUES: RefCell<Option<Clues>> = const { RefCell::new(None) };
}

fn note(change: impl FnOnce(&mut Clues)) {
    let _ = CLUES.try_with(|clues| clues.borrow_mut().as_mut().map(change));
}

/// Starts to record clues on this thread.
pub(crate) fn watch() {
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
    CLUES.set(Some(Clues::default()));
}

/// Records what a guest says before it exits, since its exit status is mostly 1 for every error.
pub(crate) fn observe(host: &str, event: &Kind) {
    match event {
        Kind::Boot(..) => note(|all| {
            all.errors.remove(host);
            all.last_lines.remove(host);
        }),
        Kind::Log { target, message, .. } if &**target == "stderr" => {
            if let Some(error) = message.strip_prefix("Error: ") {
                note(|all| drop(all.errors.insert(host.into(), error.into())));
            }
            note(|all| drop(all.last_lines.insert(host.into(), message.to_string())));
        }
        _ => {}
    }
}

/// The names of a failure.
pub(crate) struct Signatures {
    /// The name of its folder.
    pub own: String,
    /// The name that earlier releases gave it, if that differs. Lists of known bugs may have it, and other bugs may share it.
    pub wider: Option<String>,
    /// The place of a crash, with which `own` ends. The words before it can vary, if several threads log.
    pub place: Option<String>,
}

/// What the signatures of one failure are made of.
struct Naming<'a> {
    clues: &'a Clues,
    hosts: &'a [String],
    host: &'a str,
    at: SimTime,
}

impl Sim {
    pub(crate) fn signatures_of(&self, failure: &Failure) -> Signatures {
        let hosts = self.names().borrow().clone();
        let host = failure.host.as_deref().unwrap_or_default();
        let at = failure.at.unwrap_or(self.lab.now());

        CLUES.with_borrow(|clues| {
            let none = Clues::default();
            let naming = Naming { clues: clues.as_ref().unwrap_or(&none), hosts: &hosts, host, at };

            let (own, wider) = match &failure.evidence {
                Evidence::Said(text) => (naming.of_message(text), None),
                Evidence::Finding(finding) => {
                    let own = with_subject(&finding.subject, &naming.of_message(&finding.name));
                    (own, finding.wider_name.as_ref().map(|name| naming.of_message(name)))
                }
                Evidence::Panic(text) | Evidence::Error(text) | Evidence::Unreturned(text) => {
                    (naming.of_error(text), None)
                }
                Evidence::End(end) => {
                    let reason = end.crashed_child.as_deref().unwrap_or(end);
                    (
                        naming.of_site(reason, failure.kind).unwrap_or_else(|| {
                            let line = reason.last_line.as_deref().map(without_date);
                            naming.of_exit(reason, line.map(|line| naming.unbracketed(line)).as_ref())
                        }),
                        (!end.is_thread)
                            .then(|| naming.of_exit(end, end.released_line.as_ref().or(end.last_line.as_ref()))),
                    )
                }
                Evidence::NoEnd { is_deadlock, .. } => (joined(stuck(self, host, *is_deadlock), ""), None),
            };

            let place = match &failure.evidence {
                Evidence::End(end) if failure.kind == FailureKind::Crash => {
                    end.crashed_child.as_deref().unwrap_or(end).site.as_ref().map(place_of)
                }
                _ => None,
            };
            Signatures {
                wider: wider.filter(|wider| *wider != own),
                own,
                place: place.as_deref().map(without_empty_words),
            }
        })
    }
}

/// The line without the names of its month and its weekday, which a step of the clock changes.
fn without_date(line: &str) -> String {
    const NAMES: &str = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun";

    let is_of_date = |word: &str| NAMES.split(' ').any(|name| name == word.trim_matches(['[', ',']));
    Vec::from_iter(line.split(' ').filter(|word| !is_of_date(word))).join(" ")
}

fn with_subject(subject: &str, signature: &str) -> String {
    let subject = dashed(&masked(subject));
    dashed(&format!("{} {signature}", &subject[subject.len().saturating_sub(LONGEST_PLACE)..]))
}

fn place_of(site: &Site) -> String {
    dashed(short_location(&masked(&site.place)))
}

fn without_empty_words(signature: &str) -> String {
    Vec::from_iter(signature.split('-').filter(|word| !word.is_empty())).join("-")
}

/// A name and its place as one signature.
fn joined(mut name: String, place: &str) -> String {
    name.truncate(LONGEST);
    let name = if name.is_empty() { "failure" } else { &name };
    dashed(&format!("{name} {place}"))
}

impl Naming<'_> {
    fn of_message(&self, message: &str) -> String {
        let message = masked(message);
        let location = self.clues.location(self.at, &message);

        let most = if location.is_some() { WORDS } else { 2 * WORDS };
        joined(words(&message, self.hosts, most), location.map_or("", short_location))
    }

    /// Of the text that a program has failed with.
    fn of_error(&self, error: &str) -> String {
        if !error.starts_with("exit status ") && !error.starts_with("killed by signal ") {
            return self.of_message(error);
        }

        let error = masked(error);
        let (status, line) = error.split_once("\n  ").map_or((&*error, None), |(status, line)| (status, Some(line)));
        let last_line = self.clues.last_lines.get(self.host).filter(|_| status.starts_with("exit status "));
        let line = line.or_else(|| self.clues.errors.get(self.host).or(last_line).map(String::as_str));

        let name = dashed(&format!("{status} {}", self.words_of_line(line.unwrap_or_default())));
        joined(name, self.clues.location(self.at, &error).map_or("", short_location))
    }

    /// The name of an exit by its status and its last line.
    fn of_exit(&self, end: &ProcessEnd, line: Option<&String>) -> String {
        let line = line.or_else(|| self.clues.errors.get(self.host)).map(String::as_str);
        joined(dashed(&format!("{} {}", end.status, self.words_of_line(&masked(line.unwrap_or_default())))), "")
    }

    /// The name of a crash by its place, if that is known.
    fn of_site(&self, end: &ProcessEnd, kind: FailureKind) -> Option<String> {
        let site = end.site.as_ref()?;

        // One line of a check can report many violations, so its message counts too.
        let text = end.panic.as_ref().filter(|_| kind == FailureKind::Violation).unwrap_or(&site.name);
        let status = if end.is_thread { "thread".into() } else { end.status.to_string() };
        let name = format!("{status} {}", self.words_of_line(&masked(text)));

        let place = place_of(site);
        let place = &place[place.len().saturating_sub(LONGEST_PLACE)..];
        Some(without_empty_words(&joined(dashed(&name), &format!("at {place}"))))
    }

    /// Brackets usually hold what varies. But the logs of TiKV and TiDB have every field in brackets, also the message.
    fn unbracketed(&self, line: String) -> String {
        let has_only_fields = line.contains("] [") && self.words_of_line(&line).is_empty();
        if has_only_fields { line.replace(['[', ']'], " ") } else { line }
    }

    fn words_of_line(&self, line: &str) -> String {
        // A Rust error is in `Debug` form, so its text is quoted.
        words(&line.replace("\\\"", "`").replace(['"', '{', '(', ')'], " "), self.hosts, 2 * WORDS)
    }
}

impl Clues {
    /// The `file:line` of the panic or assertion with this message. Other panics were caught, or their hosts may crash.
    fn location<'a>(&'a self, at: SimTime, message: &'a str) -> Option<&'a str> {
        let same = || self.panics.iter().filter(|(_, text, _)| text == message);
        let panic = same().find(|(time, ..)| *time == at).or_else(|| same().next_back());
        // Guests and `always!` append it to the message.
        let appended = || message.rsplit_once("\n  at ")?.1.lines().next();
        // The lab's own panics only pass failures on.
        let lab = file!().strip_suffix("sim/signature.rs").unwrap_or(file!());
        let rt = lab.rsplit_once("lab").map_or_else(|| lab.into(), |(before, after)| format!("{before}rt{after}"));
        let is_of_user = |location: &&str| !location.starts_with(lab) && !location.starts_with(&rt);
        panic.map(|(.., location)| location.as_str()).or_else(appended).filter(is_of_user)
    }
}

/// The file name and line, with the directories that tell one `mod.rs` or `lib.rs` from another.
fn short_location(location: &str) -> &str {
    let directories = match location.rsplit('/').next().and_then(|file| file.split(':').next()) {
        Some("mod.rs" | "__init__.py" | "index.js") => 1,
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
    fn a_date_is_no_part_of_a_signature() {
        assert_eq!(without_date("1:M 19 Apr 2022 # Bad file"), without_date("1:M 19 May 2022 # Bad file"));
    }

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
