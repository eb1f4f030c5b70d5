//! What the HTML report shows of a run, collected from its trace and from the runner.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io::Write;
use std::rc::Rc;

use serde::Serialize;
use stormglass_rt::__private::masked;

use crate::base::{SimTime, visible, visible_line};
use crate::trace::written::{Line, Lines};

/// Network and disk events that are kept during a run; the oldest go first.
const MOVES: usize = 2_000_000;
/// Characters of one text.
const LONGEST: usize = 4_000;

/// Collects a run. Clones share the data.
#[derive(Clone, Default)]
pub struct Timeline(Rc<RefCell<Data>>);

/// Times are microseconds, hosts are indexes into `hosts`.
#[derive(Default, Serialize)]
pub(super) struct Data {
    pub hosts: Vec<String>,
    /// Of each host what it was, one span after another.
    pub bands: Vec<Vec<Band>>,
    pub phases: Vec<(u64, u64, String)>,
    pub steps: Vec<(u64, String)>,
    pub faults: Vec<Fault>,
    pub milestones: Vec<Milestone>,
    /// When, which lane, and the node that its pod is on from then on.
    pub nodes: Vec<(u64, usize, String)>,
    pub operations: Vec<Operation>,
    /// When, where, level and text.
    pub logs: Vec<(u64, i64, String, String)>,
    /// On network and disks: when, from, to (or -1 for a disk), its word, connection and bytes.
    pub moves: VecDeque<(u64, i64, i64, usize, u64, u64)>,
    pub words: Vec<String>,
    pub screens: Vec<Shown>,
    /// What `kubectl get` showed from then on.
    pub objects: Vec<(u64, String)>,
    pub left_out: usize,
    #[serde(skip)]
    pub known: BTreeMap<String, usize>,
    #[serde(skip)]
    pub open: BTreeMap<String, usize>,
    #[serde(skip)]
    pub pending: Vec<(String, String)>,
}

/// What a host was for a while.
#[derive(Serialize, PartialEq)]
pub(super) struct Band {
    pub from: u64,
    pub to: u64,
    pub role: String,
    pub process: String,
    pub term: Option<u64>,
}

#[derive(Serialize)]
pub(super) struct Fault {
    pub at: u64,
    pub until: Option<u64>,
    pub text: String,
    pub hosts: Vec<usize>,
}

/// An instant that explains the run, such as a taint, the move of a pod or a restore.
#[derive(Serialize)]
pub(super) struct Milestone {
    pub at: u64,
    /// For the lanes of `hosts`; empty if a fault labels them already.
    pub label: String,
    pub text: String,
    pub hosts: Vec<usize>,
}

#[derive(Serialize)]
pub(super) struct Operation {
    pub asker: String,
    pub host: i64,
    pub from: u64,
    pub until: Option<u64>,
    pub call: String,
    pub outcome: Option<String>,
    /// Nobody knows whether it took effect.
    pub unknown: bool,
    /// It is what a broken promise is about.
    pub proof: bool,
}

impl Operation {
    /// When it got its answer, unless it has failed.
    pub fn succeeded(&self) -> Option<u64> {
        self.until.filter(|_| !self.unknown && self.outcome.as_deref() != Some("fail"))
    }
}

#[derive(Serialize)]
pub(super) struct Shown {
    pub at: u64,
    pub host: String,
    pub command: String,
    pub text: String,
}

/// Microseconds.
pub(super) const fn micros(at: SimTime) -> u64 {
    at.0 / 1_000
}

/// A text as the page has it: whole, unless it is endless.
fn kept(text: &str) -> String {
    let text = &*masked(text);
    match text.char_indices().nth(LONGEST) {
        Some((end, _)) => format!("{} …", &text[..end]),
        None => text.to_owned(),
    }
}

impl Timeline {
    /// The writer for the run's trace.
    pub fn trace(&self) -> Box<dyn Write> {
        let data = self.0.clone();
        Box::new(Lines::new(move |line: &str| {
            if let Some(line) = Line::read(line) {
                data.borrow_mut().take(&line);
            }
            Ok(())
        }))
    }

    /// The data, up to the end of the run.
    pub(super) fn finish(self, ended: SimTime) -> Data {
        let mut data = self.0.take();
        let end = micros(ended);
        data.end_faults(None, end);
        data.bands.iter_mut().filter_map(|bands| bands.last_mut()).for_each(|last| last.to = end);
        data.phases.last_mut().into_iter().for_each(|last| last.1 = end);
        data
    }
}

impl Data {
    fn host(&mut self, name: &str) -> usize {
        if let Some(at) = self.hosts.iter().position(|known| known == name) {
            return at;
        }
        self.hosts.push(name.to_owned());
        self.bands.push(Vec::new());
        self.hosts.len() - 1
    }

    fn place(&mut self, host: Option<&str>) -> i64 {
        host.map_or(-1, |host| self.host(host) as i64)
    }

    fn word(&mut self, word: &str) -> usize {
        if let Some(at) = self.known.get(word) {
            return *at;
        }
        self.known.insert(word.to_owned(), self.words.len());
        self.words.push(kept(word));
        self.words.len() - 1
    }

    fn take(&mut self, line: &Line<'_>) {
        let at = micros(line.at);
        match line.what {
            "net" => {
                let mut parts = line.rest.split(' ');
                let mut next = || parts.next().unwrap_or_default();
                let (what, peer, conn, bytes) = (next(), next(), next(), next());
                let number = |text: &str| text.trim_matches(|c: char| !c.is_ascii_digit()).parse().unwrap_or(0);
                let (from, to, word) = (self.place(line.host), self.place(Some(peer)), self.word(what));
                self.moved((at, from, to, word, number(conn), number(bytes)));
            }
            "disk" => {
                let tail = line
                    .rest
                    .rsplit_once(' ')
                    .and_then(|(file, bytes)| Some((file, bytes.strip_suffix('B')?.parse::<u64>().ok()?)));
                let (what, bytes) = tail.unwrap_or((line.rest, 0));
                let (host, word) = (self.place(line.host), self.word(what));
                self.moved((at, host, -1, word, 0, bytes));
            }
            "log" => {
                let (level, text) = line.rest.split_once(' ').unwrap_or((line.rest, ""));
                let host = self.place(line.host);
                self.logs.push((at, host, level.to_owned(), kept(text)));
            }
            "boot" | "exit" => {
                let host = self.place(line.host);
                self.logs.push((at, host, "INFO".to_owned(), format!("{} {}", line.what, line.rest)));
            }
            "op" => self.operation(at, line),
            _ => {}
        }
    }

    fn moved(&mut self, one: (u64, i64, i64, usize, u64, u64)) {
        if self.moves.len() == MOVES {
            self.moves.pop_front();
            self.left_out += 1;
        }
        self.moves.push_back(one);
    }

    fn operation(&mut self, at: u64, line: &Line<'_>) {
        let (begins, ends) = (line.rest.find(" begins: "), line.rest.find(" ends: "));
        match (begins, ends) {
            (Some(cut), ends) if ends.is_none_or(|end| cut < end) => {
                let (asker, call) = (&line.rest[..cut], &line.rest[cut + " begins: ".len()..]);
                self.open.insert(asker.to_owned(), self.operations.len());
                let host = self.place(line.host);
                let (asker, call) = (asker.to_owned(), kept(call));
                let one =
                    Operation { asker, host, from: at, until: None, call, outcome: None, unknown: false, proof: false };
                self.operations.push(one);
            }
            (_, Some(cut)) => {
                let Some(open) = self.open.remove(&line.rest[..cut]) else { return };
                let outcome = kept(&line.rest[cut + " ends: ".len()..]);
                let one = &mut self.operations[open];
                (one.until, one.unknown) = (Some(at), outcome.starts_with("gave up"));
                one.outcome = Some(outcome);
            }
            _ => {}
        }
    }

    /// The trace lacks the end of some calls, such as an attempt to open a directory. Unless it proves a violation, such a call
    /// waits only until its client's host goes down. If the client goes on to another call before that, it did not wait at all.
    pub(super) fn end_forgotten_operations(&mut self) {
        let mut next_calls: BTreeMap<String, u64> = BTreeMap::new();

        for operation in self.operations.iter_mut().rev() {
            let Some((client, _)) = operation.asker.rsplit_once(" operation ") else { continue };
            let next_call = next_calls.insert(client.to_owned(), operation.from);
            if operation.until.is_some() || operation.proof {
                continue;
            }

            let bands = usize::try_from(operation.host).map_or(&[][..], |host| &self.bands[host]);
            let down = bands.iter().find(|band| band.process == "Down" && band.from >= operation.from);
            operation.until = match (next_call, down) {
                (Some(next_call), Some(down)) if down.from <= next_call => Some(down.from),
                (Some(_), _) => Some(operation.from),
                (None, Some(down)) => Some(down.from),
                (None, None) => continue,
            };
            operation.unknown = true;
            operation.outcome = Some("no end in the trace".into());
        }
    }

    /// Ends the faults on these hosts, or all.
    fn end_faults(&mut self, hosts: Option<&[usize]>, at: u64) {
        let meant = |fault: &&mut Fault| {
            fault.until.is_none() && hosts.is_none_or(|hosts| fault.hosts.iter().any(|host| hosts.contains(host)))
        };
        for fault in self.faults.iter_mut().filter(meant) {
            fault.until = Some(at);
        }
    }
}

impl Timeline {
    /// A phase begins.
    pub fn phase(&self, at: SimTime, name: String) {
        let (mut data, at) = (self.0.borrow_mut(), micros(at));
        if let Some(last) = data.phases.last_mut() {
            last.1 = at;
        }
        data.phases.push((at, at, name));
    }

    /// A step of the plan begins.
    pub fn step(&self, at: SimTime, text: &str) {
        self.0.borrow_mut().steps.push((micros(at), kept(&visible_line(text))));
    }

    /// A fault begins.
    pub fn fault(&self, at: SimTime, text: &str, hosts: &[String]) {
        let mut data = self.0.borrow_mut();
        let hosts = hosts.iter().map(|host| data.host(host)).collect();
        data.faults.push(Fault { at: micros(at), until: None, text: kept(&visible_line(text)), hosts });
    }

    /// The oldest active fault with this text and these hosts ends.
    pub fn fault_ends(&self, at: SimTime, text: &str, hosts: &[String]) {
        let mut data = self.0.borrow_mut();
        let hosts: Vec<usize> = hosts.iter().map(|host| data.host(host)).collect();
        let text = kept(&visible_line(text));
        let same = |open: &&mut Fault| open.until.is_none() && open.text == text && open.hosts == hosts;
        if let Some(open) = data.faults.iter_mut().find(same) {
            open.until = Some(micros(at));
        }
    }

    /// The faults on these hosts end, or all faults.
    pub fn heal(&self, at: SimTime, hosts: Option<&[String]>) {
        let mut data = self.0.borrow_mut();
        let hosts: Option<Vec<usize>> = hosts.map(|hosts| hosts.iter().map(|host| data.host(host)).collect());
        data.end_faults(hosts.as_deref(), micros(at));
    }

    /// A lane's state from now on. `process` is `Up`, `Down`, `Frozen`, `CutOff` or `Pending`.
    pub fn state(&self, at: SimTime, lane: &str, role: &str, process: &str, term: Option<u64>) {
        let (mut data, at) = (self.0.borrow_mut(), micros(at));
        let host = data.host(lane);
        let now = Band { from: at, to: at, role: kept(&visible_line(role)), process: process.into(), term };
        let bands = &mut data.bands[host];
        if let Some(last) = bands.last_mut() {
            last.to = at;
            if (&last.role, &last.process, last.term) == (&now.role, &now.process, now.term) {
                return;
            }
        }
        bands.push(now);
    }

    /// The lanes that wait from now on, each with its reason. Any other lane has stopped waiting.
    pub fn pending(&self, at: SimTime, lanes: &[(String, String)]) {
        let before = std::mem::replace(&mut self.0.borrow_mut().pending, lanes.to_vec());
        for (lane, _) in before.iter().filter(|(lane, _)| lanes.iter().all(|(other, _)| other != lane)) {
            self.state(at, lane, "", "Up", None);
        }
        for (lane, reason) in lanes.iter().filter(|now| !before.contains(now)) {
            self.state(at, lane, &format!("Pending: {reason}"), "Pending", None);
            self.log(at, lane, "WARN", &format!("Pending: {reason}"));
        }
    }

    /// An instant that explains the run. `label` is shown on those of the `lanes` that exist, and `text` in the lists.
    #[doc(hidden)]
    pub fn milestone(&self, at: SimTime, label: &str, text: &str, lanes: &[String]) {
        let mut data = self.0.borrow_mut();
        let hosts = lanes.iter().filter_map(|lane| data.hosts.iter().position(|host| host == lane)).collect();

        let label = kept(&visible_line(label));
        let text = kept(&visible_line(text));
        data.milestones.push(Milestone { at: micros(at), label, text, hosts });
    }

    /// The pod of a lane is on this node from now on. It has no effect if there is no such lane.
    #[doc(hidden)]
    pub fn node(&self, at: SimTime, lane: &str, node: &str) {
        let mut data = self.0.borrow_mut();
        if let Some(host) = data.hosts.iter().position(|host| host == lane) {
            data.nodes.push((micros(at), host, kept(&visible_line(node))));
        }
    }

    /// A log line that is not in the trace.
    pub fn log(&self, at: SimTime, lane: &str, level: &str, text: &str) {
        let mut data = self.0.borrow_mut();
        let host = data.place(Some(lane));
        data.logs.push((micros(at), host, level.into(), kept(&visible_line(text))));
    }

    /// A client's operation that is not in the trace: when it was called, and its answer with its time.
    pub fn operation(&self, lane: &str, asker: String, call: (SimTime, &str), answer: Option<(SimTime, &str)>) {
        let mut data = self.0.borrow_mut();
        let (host, text) = (data.place(Some(lane)), |text| kept(&visible_line(text)));
        let (until, outcome) = answer.map(|(at, answer)| (micros(at), text(answer))).unzip();
        let (from, call) = (micros(call.0), text(call.1));
        data.operations.push(Operation { asker, host, from, until, call, outcome, unknown: false, proof: false });
    }

    /// A command and its output.
    pub fn command(&self, at: SimTime, host: &str, command: &str, output: &str) {
        let (host, command) = (visible_line(host).into_owned(), visible_line(command).into_owned());
        self.0.borrow_mut().screens.push(Shown { at: micros(at), host, command, text: visible(output).into_owned() });
    }

    /// The state of the system as text, from now on.
    pub fn objects(&self, at: SimTime, text: &str) {
        let (mut data, now) = (self.0.borrow_mut(), visible(text).into_owned());
        if data.objects.last().is_none_or(|(_, last)| *last != now) {
            data.objects.push((micros(at), now));
        }
    }
}
