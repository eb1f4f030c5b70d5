//! Listens to a run, and keeps its calls. It changes nothing in the run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use stormglass_rt::__private::masked;

use super::analysis::Analysis;
use super::api_line::ApiLine;
use super::site::{Party, Site};
use crate::base::{HostId, ProcessId, Seed, SimTime};
use crate::harness::search::probe::pattern;
use crate::trace::{Event, Kind, Tap};
use crate::world::disk::StoreCall;
use crate::world::engine::World;
use crate::world::lab::Lab;

/// The most lines that it keeps. Later calls are no sites.
const MOST_LINES: usize = 1_000_000;

/// What a line is to the sites.
pub(super) enum Meaning {
    /// A call that has a line in the trace.
    Traced(Event),
    /// A read of this file. The trace has no line for it.
    Read(Rc<str>),
    /// A log line, by the number of its template.
    Log(usize),
}

pub(super) struct Line {
    pub at: SimTime,
    pub host: HostId,
    pub process: Option<ProcessId>,
    /// The number of the task's turn. A fault can come only between two turns.
    pub turn: u64,
    pub meaning: Meaning,
}

/// The start of a change on the disk of an under-store, or the end of any call there.
pub(super) struct DirectoryCall {
    pub at: SimTime,
    pub host: HostId,
    pub process: Option<ProcessId>,
    pub turn: u64,
    /// The kind of change. None for the end of a call.
    pub change: Option<&'static str>,
    pub paths: Vec<String>,
}

#[derive(Default)]
pub(super) struct Notes {
    world: Option<Weak<dyn World>>,
    turn: u64,
    pub lines: Vec<Line>,
    pub directory_calls: Vec<DirectoryCall>,
    /// The number of each template of a log line.
    pub templates: BTreeMap<String, usize>,
    pub processes: BTreeMap<ProcessId, String>,
    pub hosts: BTreeMap<HostId, String>,
    /// When the load begins and ends.
    pub load: Option<(SimTime, SimTime)>,
    /// Reused, since most lines have a known template.
    template: String,
}

/// Collects the sites of a run. Clones share them.
#[derive(Clone, Default)]
pub struct Surveyor(Rc<RefCell<Notes>>);

impl Surveyor {
    /// For the run's trace.
    pub fn tap(&self) -> Tap {
        let notes = self.0.clone();
        Box::new(move |event, host| notes.borrow_mut().hear(event, host))
    }

    /// Lets it hear of reads, of the calls on the disks of under-stores, and of the process that makes each call.
    pub fn attach(&self, lab: &Lab) {
        self.0.borrow_mut().world = Some(Rc::downgrade(&lab.world));

        let notes = self.0.clone();
        lab.disks.tell_reads(Box::new(move |at, host, path| notes.borrow_mut().read(at, host, path)));

        let notes = self.0.clone();
        lab.disks.tell_store_calls(Box::new(move |at, host, call| notes.borrow_mut().store_call(at, host, &call)));
    }

    /// The calls from now on are sites.
    pub fn begin(&self, now: SimTime) {
        self.0.borrow_mut().load = Some((now, SimTime::NEVER));
    }

    /// No call after this time is a site.
    pub fn end(&self, at: SimTime) {
        if let Some((_, end)) = &mut self.0.borrow_mut().load {
            *end = at.min(*end);
        }
    }

    /// The run will have no sites.
    pub(crate) fn stop(&self) {
        self.0.borrow_mut().load = Some((SimTime::ZERO, SimTime::ZERO));
    }

    /// The sites from this time of the load on. The seed picks one call of each.
    ///
    /// `party` gets the name of a host, and that of the process that has made a call if it is known.
    pub fn sites(&self, seed: Seed, from: Duration, party: &dyn Fn(&str, Option<&str>) -> Option<Party>) -> Vec<Site> {
        let notes = self.0.borrow();
        let Some(load) = notes.load else { return Vec::new() };
        Analysis::new(&notes, load, party).sites(seed, load.0 + from)
    }
}

impl Notes {
    fn is_under_load(&self, at: SimTime) -> bool {
        self.load.is_some_and(|(_, end)| at <= end)
    }

    fn hear(&mut self, event: &Event, host: Option<&str>) {
        let meaning = match &event.kind {
            Kind::Poll(_) => {
                self.turn += 1;
                return;
            }
            Kind::Boot(process, name) => {
                self.processes.insert(*process, name.clone());
                self.hosts.extend(event.host.zip(host.map(String::from)));
                return;
            }
            // The lines before the load show the roles.
            Kind::Log { .. } if self.load.is_none() || self.is_under_load(event.at) => self.log_line(&event.kind),
            // Such a line comes only while a trigger waits for it.
            Kind::Disk { what: "call", .. } => None,
            // The last message of a connection can share its segment with the end of that connection.
            Kind::Net { what: "data" | "fin", bytes: 1.., .. }
            | Kind::Disk { .. }
            | Kind::Harness { what: "request" | "stage" | "api", .. } => {
                self.is_under_load(event.at).then(|| Meaning::Traced(event.clone()))
            }
            _ => None,
        };

        // A line of the API server is a call of the pod that it names.
        let host = match ApiLine::of(&event.kind) {
            Some(line) => self.hosts.iter().find(|(_, name)| *name == line.pod).map(|(id, _)| *id),
            None => event.host,
        };
        if let Some((host, meaning)) = host.zip(meaning) {
            self.add(event.at, host, meaning);
        }
    }

    fn log_line(&mut self, kind: &Kind) -> Option<Meaning> {
        self.template.clear();
        pattern(kind, &mut self.template)?;

        let next = self.templates.len();
        let known = self.templates.get(&self.template).copied();
        Some(Meaning::Log(known.unwrap_or_else(|| *self.templates.entry(self.template.clone()).or_insert(next))))
    }

    fn read(&mut self, at: SimTime, host: HostId, path: &str) {
        // A program reads a file in many pieces, and the first one stands for them all.
        let is_same = |line: &Line| line.host == host && matches!(&line.meaning, Meaning::Read(own) if **own == *path);
        if self.is_under_load(at) && !self.lines.last().is_some_and(is_same) {
            self.add(at, host, Meaning::Read(masked(path).into()));
        }
    }

    fn store_call(&mut self, at: SimTime, host: HostId, call: &StoreCall<'_>) {
        if !self.is_under_load(at) || self.directory_calls.len() >= MOST_LINES {
            return;
        }
        let (change, paths) = match call {
            StoreCall::Changing { what, paths } => (Some(*what), *paths),
            StoreCall::Returned { path } => (None, std::slice::from_ref(path)),
        };

        let paths = paths.iter().map(|path| masked(path).into()).collect();
        self.directory_calls.push(DirectoryCall { at, host, process: self.process(), turn: self.turn, change, paths });
    }

    fn process(&self) -> Option<ProcessId> {
        self.world.as_ref().and_then(Weak::upgrade).and_then(|world| world.process())
    }

    fn add(&mut self, at: SimTime, host: HostId, meaning: Meaning) {
        if self.lines.len() < MOST_LINES {
            self.lines.push(Line { at, host, process: self.process(), turn: self.turn, meaning });
        }
    }
}
