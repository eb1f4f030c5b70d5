//! Feedback from one run: the behaviours that it showed, and when.
//!
//! A behaviour is a coverage marker, a kind of event on a kind of host, an abstract state of the cluster, or a kind of fault in such a
//! state or at such an event. Kinds of events come from the trace: names and numbers are left out of each line.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::SimTime;
use crate::base::seed::mix;
use crate::harness::value::Span;
use crate::harness::variation::Trigger;
use crate::trace::{Event, Kind, Rolling, Tap};

/// The most behaviours of one run other than markers: a program may put anything into its file names.
const MOST: usize = 2_000;
/// The most bytes that a pattern takes from a log line or a path.
const TEXT_BYTES: usize = 48;

/// What a behaviour is made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Class {
    /// A coverage marker, and the power of four of its count.
    Marker,
    /// A kind of event on a kind of host.
    Event,
    /// An abstract state of the cluster.
    State,
    /// A kind of fault with a state or an event.
    Pair,
}

/// A behaviour in one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    /// A hash of its description, the same in every build.
    pub id: u64,
    /// What it is made of.
    pub class: Class,
    /// A plan time at which it was seen; none if that was only after the faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Span>,
    /// The event at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<Trigger>,
}

/// What a run tells the hunt.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Feedback {
    /// Events of the run: unlike CPU time, that repeats.
    pub cost: u64,
    /// The plan time at the end; zero if the run cannot be varied.
    pub length: Duration,
    /// Each behaviour once.
    pub seen: Vec<Sighting>,
}

struct Seen {
    class: Class,
    /// How often it came while faults could.
    count: u64,
    at: Option<SimTime>,
    trigger: Option<Trigger>,
}

#[derive(Default)]
struct Notes {
    seen: BTreeMap<u64, Seen>,
    /// When plan time passes: from, and for how long.
    waits: Vec<(SimTime, Duration)>,
    /// No fault comes from then on.
    calm: SimTime,
    /// Whether the run is past everything that faults can affect.
    over: bool,
    state: u64,
    last_event: (SimTime, u64),
    line: String,
}

/// Collects the feedback of a run. Clones share it.
#[derive(Clone, Default)]
pub struct Probe(Rc<RefCell<Notes>>);

impl Probe {
    /// For the run's trace.
    pub fn tap(&self) -> Tap {
        let notes = self.0.clone();
        Box::new(move |event, host| host.into_iter().for_each(|host| notes.borrow_mut().event(event, host)))
    }

    /// Plan time passes from `at` on. Before the first call and after [`Self::calm`], no fault can be placed.
    pub fn wait(&self, at: SimTime, lasting: Duration) {
        let mut notes = self.0.borrow_mut();
        notes.waits.push((at, lasting));
        notes.calm = SimTime::NEVER;
    }

    /// No fault comes from `at` on.
    pub fn calm(&self, at: SimTime) {
        self.0.borrow_mut().calm = at;
    }

    /// Only markers count from now on.
    pub fn stop(&self) {
        self.0.borrow_mut().over = true;
    }

    /// The cluster's state: a word for each host that matters, in any order.
    pub fn state(&self, at: SimTime, hosts: impl IntoIterator<Item = String>) {
        let mut notes = self.0.borrow_mut();
        let state = hosts.into_iter().fold(0u64, |sum, host| sum.wrapping_add(hash(&["host", &host])));
        if std::mem::replace(&mut notes.state, state) != state {
            notes.see(Class::State, state, at, || None);
        }
    }

    /// A fault of this kind is injected.
    pub fn fault(&self, at: SimTime, kind: &str) {
        let (mut notes, kind) = (self.0.borrow_mut(), hash(&["fault", kind]));
        let (then, event) = notes.last_event;
        let at_event = (at.since(then) <= Duration::from_millis(1)).then_some(event);
        for other in at_event.into_iter().chain([notes.state]) {
            notes.see(Class::Pair, mix(kind ^ other), at, || None);
        }
    }

    /// A marker has been reached `count` times by now.
    pub fn marker(&self, at: SimTime, name: &str, count: u64) {
        let mut notes = self.0.borrow_mut();
        let at = (at < notes.calm).then_some(at);
        for power in 0..=count.max(1).ilog(4) {
            let seen = Seen { class: Class::Marker, count: 1, at, trigger: None };
            notes.seen.entry(mix(hash(&["marker", name]) ^ u64::from(power))).or_insert(seen);
        }
    }

    /// The feedback of a run of so many events.
    pub fn finish(&self, cost: u64) -> Feedback {
        let Notes { seen, waits, .. } = self.0.take();
        let plan_time =
            |at: SimTime| waits.iter().map(|(from, lasting)| at.since(*from).min(*lasting)).sum::<Duration>();
        let length = plan_time(SimTime::NEVER);
        let sighting = |(id, Seen { class, at, trigger, .. })| {
            let at = at.map(plan_time).filter(|at| *at < length).map(|at| Span::millis(at.as_millis() as u64));
            Sighting { id, class, at, trigger: trigger.filter(|_| at.is_some()) }
        };
        Feedback { cost, length, seen: seen.into_iter().map(sighting).collect() }
    }
}

impl Notes {
    fn event(&mut self, event: &Event, host: &str) {
        let mut line = std::mem::take(&mut self.line);
        line.clear();
        if !self.over && pattern(&event.kind, &mut line).is_some() {
            let id = hash(&[host_kind(host), &line]);
            self.last_event = (event.at, id);
            self.see(Class::Event, id, event.at, || Some(Trigger { says: line.clone(), host: host.into() }));
        }
        self.line = line;
    }

    /// Keeps one of the times, each with the same probability.
    fn see(&mut self, class: Class, id: u64, at: SimTime, trigger: impl FnOnce() -> Option<Trigger>) {
        if self.over || self.seen.len() >= MOST && !self.seen.contains_key(&id) {
            return;
        }
        let seen = self.seen.entry(id).or_insert(Seen { class, count: 0, at: None, trigger: None });
        seen.count += u64::from(at < self.calm);
        if at < self.calm && mix(id ^ at.0 ^ seen.count).is_multiple_of(seen.count) {
            (seen.at, seen.trigger) = (Some(at), trigger());
        }
    }
}

pub(crate) fn hash(parts: &[&str]) -> u64 {
    let mut rolling = Rolling::default();
    parts.iter().for_each(|part| rolling.bytes(part.as_bytes()));
    rolling.digest().0 as u64
}

/// A host's name without its number.
pub fn host_kind(name: &str) -> &str {
    name.trim_end_matches(|c: char| !c.is_ascii_alphabetic())
}

/// Numbers, hashes and Kubernetes' random suffixes, which have no vowels, are no words.
fn is_word(text: &str) -> bool {
    text.len() <= TEXT_BYTES
        && text.chars().all(|c| c.is_ascii_alphabetic())
        && text.contains(['a', 'e', 'i', 'o', 'u', 'y'])
}

/// The longest run of plain words in a line of a real program. Such a line begins with a time, and may be JSON.
fn phrase_of(line: &str) -> Option<&str> {
    /// The message of a line is within so many bytes. Fields and values follow it.
    const HEAD_BYTES: usize = 240;

    let head = &line[..line.floor_char_boundary(HEAD_BYTES)];
    let mut longest = (0, 0..0);
    let mut current = (0, 0..0);
    let mut start = 0;
    for piece in head.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        let follows = current.0 > 0 && &head[current.1.end..start] == " ";

        if is_word(word) && (!follows || start + word.len() - current.1.start <= TEXT_BYTES) {
            let (count, first) = if follows { (current.0, current.1.start) } else { (0, start) };
            current = (count + 1, first..start + word.len());
        } else {
            current = (0, 0..0);
        }
        if (current.0, current.1.len()) > (longest.0, longest.1.len()) {
            longest = current.clone();
        }
        start += piece.len();
    }
    Some(&head[longest.1]).filter(|phrase| !phrase.is_empty())
}

/// Writes a pattern that matches the event's line in the trace and others of its kind; none for events that tell nothing of a program.
pub(crate) fn pattern(kind: &Kind, out: &mut String) -> Option<()> {
    match kind {
        Kind::Disk { what, file, .. } => {
            out.extend(["disk ", what, " *"]);
            let tail = file.rmatch_indices('/').nth(1).map_or(&**file, |(at, _)| &file[at..]);
            for part in tail.split_inclusive(['/', '.']) {
                let name = part.trim_end_matches(['/', '.']);
                if name.is_empty() || is_word(name) {
                    out.push_str(part);
                } else {
                    out.truncate(out.trim_end_matches('*').len());
                    out.extend(["*", &part[name.len()..]]);
                }
            }
        }
        Kind::Log { message, target, .. } if ["stdout", "stderr"].contains(&&**target) => {
            out.extend(["log *: *", phrase_of(message)?]);
        }
        Kind::Log { message, .. } => {
            let plain = message.bytes().take(TEXT_BYTES).take_while(|byte| byte.is_ascii_alphabetic() || *byte == b' ');
            let (words, rest) = message.split_at(plain.count());
            let whole = rest.is_empty() || rest.starts_with(['=', ':', '(', ',']);
            let words = if whole { words } else { words.rsplit_once(' ')?.0 };
            out.extend(["log *: ", Some(words.trim_end()).filter(|words| !words.is_empty())?]);
        }
        Kind::Boot(_, name) => {
            out.extend(["boot p*", name.rsplit(|c: char| !c.is_ascii_alphanumeric()).find(|part| is_word(part))?])
        }
        Kind::Harness { what: what @ ("request" | "stage"), text } => {
            out.push_str(what);
            for word in text.split(' ').take(2) {
                out.extend([" ", word]);
            }
        }
        Kind::Harness { what: "op", text } => {
            let (head, rest) = text.split_once(": ")?;
            let word = rest.split(|c: char| !c.is_ascii_alphabetic()).next().filter(|word| is_word(word));
            out.extend(["op * ", head.rsplit(' ').next()?, ": ", word.unwrap_or_default()]);
        }
        _ => return None,
    }
    out.truncate(out.trim_end_matches(['*', ' ']).len());
    Some(())
}

impl Feedback {
    /// Whether the run has reached an unknown event or marker. Nearly every run has a new state or pair, since the
    /// injector draws those.
    pub(super) fn has_new_site(&self, is_known: impl Fn(u64) -> bool) -> bool {
        self.seen.iter().any(|seen| matches!(seen.class, Class::Event | Class::Marker) && !is_known(seen.id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{HostId, ProcessId};
    use crate::trace::{Awaited, Recorder};

    fn disk(what: &'static str, file: &str) -> Kind {
        Kind::Disk { what, file: file.into(), bytes: 7 }
    }

    #[test]
    fn a_pattern_leaves_out_names_and_numbers_and_matches_its_event() {
        let log = |message: &str| Kind::Log { level: "INFO", target: "a::b".into(), message: message.into() };
        let op = |text: &str| Kind::Harness { what: "op", text: text.into() };
        for (kind, want) in [
            (disk("write", "/journal/log/0001-0002.journal"), Some("disk write */log/*.journal")),
            (disk("rename", "/ssd/tmp/04a to /ssd/blocks/04a"), Some("disk rename */blocks/")),
            (disk("sync", "/"), Some("disk sync */")),
            (disk("make", "/pods/é/xkcdq"), Some("disk make */*/")),
            (log("primary master term=7"), Some("log *: primary master term")),
            (log("lost db-2 again"), Some("log *: lost")),
            (log("17 é"), None),
            (op("client 3 operation 19 ends: done (index 76)"), Some("op * ends: done")),
            (op("client 3 operation 19 ends: 3 entries"), Some("op * ends:")),
            (Kind::Boot(ProcessId(4), "demo-fuse-xkcdq".into()), Some("boot p*fuse")),
            (Kind::Harness { what: "request", text: "store PUT /a/7".into() }, Some("request store PUT")),
            (Kind::Harness { what: "step", text: "wait 1s".into() }, None),
        ] {
            let mut says = String::new();
            assert_eq!(pattern(&kind, &mut says).map(|()| &*says), want, "{kind}");
            let mut trace = Recorder::default();
            trace.look_out(vec![Awaited { says, hosts: None }]);
            trace.record(SimTime::ZERO, None, kind);
            assert_eq!(trace.came(), Some(0), "{want:?}");
        }
    }

    #[test]
    fn times_are_plan_times_and_only_those_that_a_fault_can_have() {
        let (probe, at) = (Probe::default(), SimTime::from_secs);
        let mut trace = Recorder::default().tapped(Some(probe.tap()));
        trace.name(HostId(0), "db-0");
        let mut write = |secs, file| trace.record(at(secs), Some(HostId(0)), disk("write", file));
        write(1, "/early");
        probe.wait(at(10), Duration::from_secs(5));
        // A command took the time between the two waits.
        probe.wait(at(30), Duration::from_secs(5));
        write(32, "/wal");
        probe.calm(at(35));
        write(40, "/late");
        probe.stop();
        write(50, "/checks");
        let Feedback { length, seen, .. } = probe.finish(0);
        let timed: Vec<_> = seen.iter().filter_map(|seen| seen.at.zip(seen.trigger.clone())).collect();
        assert_eq!((length.as_secs(), seen.len()), (10, 3));
        assert_eq!(timed, [(Span::secs(7), Trigger { says: "disk write */wal".into(), host: "db-0".into() })]);
    }

    #[test]
    fn the_phrase_of_a_real_log_line_has_no_time_and_no_value() {
        for (line, phrase) in [
            ("1:M 19 Apr 2022 09:11:16.775 * Background saving started by pid 17", "Background saving started by pid"),
            (
                r#"{"level":"info","ts":"2022-04-19T09:11:16Z","msg":"8e9e05c5 became leader at term 2"}"#,
                "became leader at term",
            ),
            ("I0419 09:11:16.775 raft_server.go:80 stepping down, lost quorum to m2", "lost quorum to"),
        ] {
            assert_eq!(phrase_of(line), Some(phrase));
        }
        assert_eq!(phrase_of("12:00:01 0x3f"), None);
    }
}
