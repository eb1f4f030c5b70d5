//! Groups the calls of a run into sites, and finds the lines by which a plan aims at one call of each.
//!
//! Two calls are at the same site if they agree in all of these:
//!
//! - the kind of their host, and whether that host has logged more lines of its own than its peers, as a leader does;
//! - the call, without the numbers in its path; for a message, its receiver and the order of magnitude of its size;
//! - except for a message, the call before it and the last rare log line.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::api_line::{ApiLine, changed_resource};
use super::harm::Harm;
use super::site::{Anchor, Call, EarlierWrite, Part, Party, Site, View};
use super::surveyor::{DirectoryCall, Line, Meaning, Notes};
use super::weak_spots::{Happening, StaleView, WeakSpots};
use crate::base::seed::mix;
use crate::base::{HostId, ProcessId, Seed, SimTime};
use crate::harness::search::probe::{hash, host_kind, pattern};
use crate::harness::value::Span;
use crate::trace::{Awaited, Event, Kind};

/// So many calls of one kind to the API each have a site of their own.
const NUMBERED_API_CALLS: u32 = 16;
/// The same holds for the calls to dependencies with which a server handles one request.
const NUMBERED_CALLS: u32 = 8;
/// A log line is rare if its host has it no more often than this under the load.
const RARE: usize = 8;

/// One who makes calls.
struct Actor {
    party: Party,
    /// Whether it has logged more lines of its own before the load than its peers.
    stands_out: bool,
    previous_call: String,
    /// How often it has made each kind of call to the API.
    api_calls: BTreeMap<String, u32>,
    /// How many calls it has made to dependencies since the last message of any other host.
    calls_of_request: u32,
    rare_line: Option<usize>,
    /// The place of its last line of a disk.
    disk_line: Option<usize>,
    /// Of a server: the other servers that it has talked to.
    partners: BTreeSet<usize>,
}

/// One call, by the places of its line and of the actors.
struct Occurrence {
    line: usize,
    actor: usize,
    peer: Option<usize>,
    previous_disk_line: Option<usize>,
}

struct Group {
    call: Call,
    call_id: u64,
    text: String,
    chosen: Occurrence,
    /// How many of its calls came in time for a long fault.
    timely: u64,
}

pub(super) struct Analysis<'a> {
    pub lines: &'a [Line],
    pub directory_calls: &'a [DirectoryCall],
    templates: Vec<&'a str>,
    pub load: (SimTime, SimTime),
    actors: Vec<Actor>,
    /// By line.
    pub actor_of: Vec<Option<usize>>,
    /// By call on a directory.
    pub actor_of_call: Vec<Option<usize>>,
    /// The actor that stands for a whole host.
    actor_on: BTreeMap<HostId, Option<usize>>,
}

impl<'a> Analysis<'a> {
    pub fn new(
        notes: &'a Notes,
        load: (SimTime, SimTime),
        party: &dyn Fn(&str, Option<&str>) -> Option<Party>,
    ) -> Self {
        let mut templates = vec![""; notes.templates.len()];
        for (template, number) in &notes.templates {
            templates[*number] = template.trim_start_matches("log *: ").trim_start_matches('*');
        }

        let mut parties: Vec<Party> = Vec::new();
        let mut known: BTreeMap<(HostId, Option<ProcessId>), Option<usize>> = BTreeMap::new();
        let mut place_of = |host: HostId, process: Option<ProcessId>| {
            *known.entry((host, process)).or_insert_with(|| {
                let name = process.and_then(|process| notes.processes.get(&process));
                let own = party(notes.hosts.get(&host)?, name.map(String::as_str))?;
                if !parties.contains(&own) {
                    parties.push(own.clone());
                }
                parties.iter().position(|other| *other == own)
            })
        };

        let mut actor_of = Vec::new();
        let mut actor_on = BTreeMap::new();
        for line in &notes.lines {
            actor_of.push(place_of(line.host, line.process));
            if let Some(receiver) = receiver_of(line) {
                actor_on.insert(receiver, place_of(receiver, None));
            }
        }
        let directory_calls = &notes.directory_calls;
        let actor_of_call = directory_calls.iter().map(|call| place_of(call.host, call.process)).collect();

        let actor = |party| Actor {
            party,
            stands_out: false,
            previous_call: String::new(),
            api_calls: BTreeMap::new(),
            calls_of_request: 0,
            rare_line: None,
            disk_line: None,
            partners: BTreeSet::new(),
        };
        let actors = parties.into_iter().map(actor).collect();

        let mut analysis =
            Self { lines: &notes.lines, directory_calls, templates, load, actors, actor_of, actor_of_call, actor_on };
        analysis.find_roles();
        analysis
    }

    /// The log lines of the actors, each with its time.
    fn log_lines(&self) -> impl Iterator<Item = (SimTime, usize, usize)> {
        self.lines.iter().zip(&self.actor_of).filter_map(|(line, actor)| match line.meaning {
            Meaning::Log(template) => Some((line.at, (*actor)?, template)),
            _ => None,
        })
    }

    fn kind_of(&self, actor: usize) -> &str {
        host_kind(&self.actors[actor].party.name)
    }

    pub fn party_of(&self, actor: usize) -> &Party {
        &self.actors[actor].party
    }

    /// Whether it is a server, and another one of its kind could take its place.
    pub fn has_standby(&self, actor: usize) -> bool {
        let is_peer = |peer: usize| peer != actor && self.kind_of(peer) == self.kind_of(actor);
        self.is_server(actor) && (0..self.actors.len()).any(is_peer)
    }

    fn is_server(&self, actor: usize) -> bool {
        self.actors[actor].party.part == Part::Server
    }

    /// Among the servers of each kind, marks the one with the most log lines that no peer has.
    fn find_roles(&mut self) {
        let mut authors: BTreeMap<(&str, usize), BTreeSet<usize>> = BTreeMap::new();
        for (_, actor, template) in self.log_lines().filter(|(at, ..)| *at <= self.load.0) {
            authors.entry((self.kind_of(actor), template)).or_default().insert(actor);
        }

        let mut own_lines = vec![0; self.actors.len()];
        for only in authors.values().filter(|authors| authors.len() == 1).flatten() {
            own_lines[*only] += 1;
        }

        for actor in 0..self.actors.len() {
            let peers =
                (0..self.actors.len()).filter(|peer| *peer != actor && self.kind_of(*peer) == self.kind_of(actor));
            let is_ahead = peers.map(|peer| own_lines[peer]).max().is_some_and(|most| own_lines[actor] > most);
            self.actors[actor].stands_out = is_ahead && self.actors[actor].party.part == Part::Server;
        }
    }

    pub fn label(&self, actor: usize) -> String {
        let role = if self.actors[actor].stands_out { " (distinct)" } else { "" };
        format!("{}{role}", self.kind_of(actor))
    }

    /// The sites whose calls came from this time on.
    pub fn sites(mut self, seed: Seed, from: SimTime) -> Vec<Site> {
        let mut counts: BTreeMap<(usize, usize), usize> = BTreeMap::new();
        for (_, actor, template) in self.log_lines().filter(|(at, ..)| *at > self.load.0) {
            *counts.entry((actor, template)).or_default() += 1;
        }

        let requesting = self.requesting_hosts();
        let mut groups: BTreeMap<u64, Group> = BTreeMap::new();
        let mut senders: BTreeMap<HostId, Option<usize>> = BTreeMap::new();

        for (place, line) in self.lines.iter().enumerate() {
            if let Some(receiver) = receiver_of(line) {
                senders.insert(receiver, self.actor_of[place]);
            }
            let Some(actor) = self.actor_of[place] else { continue };

            if let Meaning::Log(template) = line.meaning {
                if line.at > self.load.0 && counts[&(actor, template)] <= RARE {
                    self.actors[actor].rare_line = Some(template);
                }
                continue;
            }

            let peer = match receiver_of(line) {
                // The lines of requests say more than those of the messages that carry them.
                Some(receiver) if requesting.contains(&pair(line.host, receiver)) => continue,
                Some(receiver) => self.actor_on[&receiver],
                None if is_request(line) => senders.get(&line.host).copied().flatten(),
                None => None,
            };
            let occurrence = Occurrence {
                line: place,
                actor,
                peer: peer.filter(|peer| *peer != actor),
                previous_disk_line: self.actors[actor].disk_line,
            };

            if let Some(peer) = occurrence.peer.filter(|peer| self.is_server(actor) && self.is_server(*peer)) {
                self.actors[actor].partners.insert(peer);
                self.actors[peer].partners.insert(actor);
            }

            let described = self.describe(&occurrence);
            if let Some((call, text, state)) = described.filter(|_| line.at > from) {
                self.count(&mut groups, (call, text, state), occurrence, seed);
            }
        }

        let spots = self.weak_spots();
        let mut sites = Vec::new();
        for (id, group) in groups {
            let place = group.chosen.line;
            let until = |change: &usize| Span(self.lines[*change].at.since(self.lines[place].at));

            sites.push(Site {
                urgent: spots.urgent.get(&place).cloned().unwrap_or_default(),
                until_next_change: spots.next_changes.get(&place).map(until),
                ..self.site(id, group, seed)
            });
        }

        sites.extend(self.store_change_sites(seed, from));

        // After a first fault, the same views would only come at other times.
        if from == self.load.0 {
            let views = spots.views.iter().filter_map(|view| self.site_of_view(view, seed));
            sites.extend(BTreeMap::from_iter(views.map(|site| (site.id, site))).into_values());
        }
        sites
    }

    fn kind_at(&self, place: usize) -> Option<&'a Kind> {
        match &self.lines[place].meaning {
            Meaning::Traced(event) => Some(&event.kind),
            _ => None,
        }
    }

    fn weak_spots(&self) -> WeakSpots<'a> {
        let mut changes = Vec::new();
        let mut by_actor: BTreeMap<usize, Vec<_>> = BTreeMap::new();

        for place in 0..self.lines.len() {
            let Some(kind) = self.kind_at(place) else { continue };
            changes.extend(changed_resource(kind).map(|resource| (place, Happening::Change(resource))));

            let Some((line, actor)) = ApiLine::of(kind).zip(self.actor_of[place]) else { continue };
            let happening = match line.call {
                _ if line.is_idle => continue,
                Call::ApiWrite if line.is_deletion() => Happening::Deletion,
                Call::ApiWrite => Happening::Write,
                Call::ApiEvent => Happening::Event(line.subject),
                _ => continue,
            };
            by_actor.entry(actor).or_default().push((place, happening));
        }

        let (begin, end) = self.load;
        let too_late = self.lines.partition_point(|line| line.at.since(begin) < end.since(begin) * 7 / 8);

        let mut spots = WeakSpots::default();
        for mut lines in by_actor.into_values() {
            lines.extend(&changes);
            lines.sort_by_key(|(place, _)| *place);
            spots.add(&lines, too_late);
        }
        spots
    }

    fn site_of_view(&self, view: &StaleView<'_>, seed: Seed) -> Option<Site> {
        let actor = self.actor_of[view.at]?;
        let changes_until = |end: usize| (0..=end).filter_map(|place| changed_resource(self.kind_at(place)?)).count();

        let resources = view.only.unwrap_or("all objects");
        let seen = match ApiLine::of(self.kind_at(view.before)?) {
            Some(deletion) => format!("{resources} before {} after", deletion.subject),
            None => format!("{resources} before"),
        };
        let text = format!(
            "{}: sees {seen} change {}, once it has carried out change {}",
            self.label(actor),
            changes_until(view.before),
            changes_until(view.at)
        );

        let id = hash(&[&text]);
        let chosen = Occurrence { line: view.at, actor, peer: None, previous_disk_line: None };
        let age = Span(self.lines[view.at].at.since(self.lines[view.before].at));
        Some(Site {
            urgent: vec![Harm::StaleView],
            view: Some(View { age, only: view.only.map(String::from) }),
            ..self.site(id, Group { call: Call::ApiWrite, call_id: id, text, chosen, timely: 1 }, seed)
        })
    }

    /// The pairs of hosts whose requests have lines of their own.
    fn requesting_hosts(&self) -> BTreeSet<(HostId, HostId)> {
        let mut senders = BTreeMap::new();
        let mut pairs = BTreeSet::new();

        for line in self.lines {
            if let Some(receiver) = receiver_of(line) {
                senders.insert(receiver, line.host);
            } else if is_request(line) {
                pairs.extend(senders.get(&line.host).map(|sender| pair(*sender, line.host)));
            } else if let Meaning::Traced(Event { host: Some(server), kind, .. }) = &line.meaning
                && ApiLine::of(kind).is_some()
            {
                pairs.insert(pair(*server, line.host));
            }
        }
        pairs
    }

    /// The kind of a call, its description, and the state of its host. It also brings that state up to date.
    fn describe(&mut self, occurrence: &Occurrence) -> Option<(Call, String, String)> {
        let Occurrence { actor, peer, .. } = *occurrence;
        let mut words = String::new();

        let call = match &self.lines[occurrence.line].meaning {
            Meaning::Log(_) => return None,
            Meaning::Read(file) => {
                words = format!("disk read {}", path_template(file));
                Some(Call::Read)
            }
            Meaning::Traced(Event { kind: Kind::Net { bytes, .. }, .. }) => {
                return self.describe_message(occurrence, *bytes);
            }
            Meaning::Traced(Event { kind: kind @ Kind::Disk { what, file, .. }, .. }) => {
                words = format!("disk {what} {}", path_template(file));
                call_of(kind)
            }
            Meaning::Traced(Event { kind: kind @ Kind::Harness { what: "api", .. }, .. }) => {
                let line = ApiLine::of(kind).filter(|line| !line.is_idle)?;
                words = line.words();
                Some(line.call)
            }
            Meaning::Traced(event) => {
                pattern(&event.kind, &mut words)?;
                call_of(&event.kind)
            }
        };

        // A service does the same for everyone, so the state that matters is its caller's.
        let is_service = call == Some(Call::Request) && self.actors[actor].party.part != Part::Server;
        let subject = peer.filter(|_| is_service).unwrap_or(actor);
        let mut state = self.state_of(subject);

        // An operator makes few writes, and the same write can be a creation now and an update later.
        if matches!(call, Some(Call::ApiWrite | Call::ApiRead | Call::ApiEvent)) {
            let count = self.actors[actor].api_calls.entry(words.clone()).or_default();
            *count += 1;
            if *count <= NUMBERED_API_CALLS {
                state = format!(", number {count}{state}");
            }
        }

        if !matches!(call, Some(Call::Read | Call::ApiRead)) {
            self.actors[subject].previous_call.clone_from(&words);
        }
        if matches!(call, Some(Call::Write | Call::Change | Call::Sync)) {
            self.actors[actor].disk_line = Some(occurrence.line);
        }

        let caller = peer.map(|peer| format!(" from {}", self.label(peer))).unwrap_or_default();
        Some((call?, format!("{}: {words}{caller}", self.label(actor)), state))
    }

    fn describe_message(&mut self, occurrence: &Occurrence, bytes: u32) -> Option<(Call, String, String)> {
        let ends = [occurrence.actor, occurrence.peer?];
        if ends.iter().all(|end| self.actors[*end].party.part != Part::Server) {
            return None;
        }

        let [sender, receiver] = ends.map(|end| self.label(end));
        let size = 8_u64.pow(bytes.max(1).ilog(8) + 1);

        // The trace has no content, so a call is known by its place among those of a request, and by its size.
        match ends.map(|end| self.actors[end].party.part) {
            [_, Part::Dependency] => {
                let number = &mut self.actors[ends[0]].calls_of_request;
                *number = NUMBERED_CALLS.min(*number + 1);

                let state = format!(", number {number}, below {} bytes", (u64::from(bytes) + 1).next_power_of_two());
                return Some((Call::Message, format!("{sender}: call to {receiver}"), state));
            }
            [Part::Dependency, _] => {
                let state = format!(", number {}, below {size} bytes", self.actors[ends[1]].calls_of_request);
                return Some((Call::Message, format!("{sender}: answer to {receiver}"), state));
            }
            _ => self.actors[ends[1]].calls_of_request = 0,
        }
        Some((Call::Message, format!("{sender}: message to {receiver}"), format!(", below {size} bytes")))
    }

    fn state_of(&self, actor: usize) -> String {
        let Actor { previous_call, rare_line, .. } = &self.actors[actor];
        let mut state = String::new();

        if !previous_call.is_empty() {
            state += &format!(", after {previous_call}");
        }
        if let Some(template) = rare_line {
            state += &format!(", last log line \"{}\"", self.templates[*template]);
        }
        state
    }

    /// Adds a call to its site. Each call that leaves time for a long fault is equally likely to stand for the site.
    fn count(
        &self,
        groups: &mut BTreeMap<u64, Group>,
        (call, text, state): (Call, String, String),
        occurrence: Occurrence,
        seed: Seed,
    ) {
        let id = hash(&[&text, &state]);
        let (begin, end) = self.load;
        let is_timely = self.lines[occurrence.line].at.since(begin) <= end.since(begin) / 2;

        let Some(group) = groups.get_mut(&id) else {
            let group = Group { call, call_id: hash(&[&text]), text: text + &state, chosen: occurrence, timely: 1 };
            groups.insert(id, group);
            return;
        };

        group.timely += u64::from(is_timely);
        if is_timely && mix(mix(seed.0 ^ id) ^ group.timely).is_multiple_of(group.timely) {
            group.chosen = occurrence;
        }
    }

    /// Nothing says whether a server of another kind is a peer, as a sentinel is, or a client, as a web server is. So a
    /// draw decides whether the cut takes all partners of the caller, or only those of the other end's kind.
    fn other_peers(&self, call: &Occurrence, draw: u64) -> Vec<String> {
        let partners = &self.actors[call.actor].partners;
        let Some(peer) = call.peer.filter(|peer| partners.contains(peer)) else { return Vec::new() };

        let is_cut = |partner: usize| draw.is_multiple_of(2) || self.kind_of(partner) == self.kind_of(peer);
        let others = partners.iter().filter(|partner| **partner != peer && is_cut(**partner));
        others.map(|partner| self.actors[*partner].party.name.clone()).collect()
    }

    fn site(&self, id: u64, Group { call, call_id, text, chosen, .. }: Group, seed: Seed) -> Site {
        let line = &self.lines[chosen.line];
        let is_earlier_turn = |place: &usize| self.lines[*place].turn < line.turn;
        let last = (0..chosen.line).rev().filter(is_earlier_turn).find_map(|place| self.anchor(place));

        // A sync has its line at its end, and other hosts' lines may lie within it.
        let previous_disk_line = chosen.previous_disk_line.filter(|_| call == Call::Sync).filter(is_earlier_turn);
        let before = previous_disk_line.and_then(|place| self.anchor(place)).or_else(|| last.clone());

        Site {
            id,
            call_id,
            text,
            call,
            party: self.actors[chosen.actor].party.clone(),
            peer: chosen.peer.map(|peer| self.actors[peer].party.clone()),
            other_peers: self.other_peers(&chosen, mix(seed.0 ^ id)),
            at: Span(line.at.since(self.load.0)),
            before: before.filter(|_| call != Call::Message),
            within: last.filter(|_| call == Call::Sync),
            after: self.anchor(chosen.line),
            earlier_writes: if call == Call::ApiWrite { self.writes_before(chosen.line) } else { Vec::new() },
            urgent: Vec::new(),
            until_next_change: None,
            view: None,
            at_stake: None,
        }
    }

    /// The latest writes to the API by the host of this line.
    fn writes_before(&self, place: usize) -> Vec<EarlierWrite> {
        const MOST: usize = 64;

        let own = &self.lines[place];
        let write = |line: &Line| {
            let Meaning::Traced(event) = &line.meaning else { return None };
            let is_own_write = |write: &ApiLine<'_>| write.call == Call::ApiWrite && line.host == own.host;
            let write = ApiLine::of(&event.kind).filter(|write| is_own_write(write) && !write.is_idle)?;

            Some(EarlierWrite { age: Span(own.at.since(line.at)), is_deletion: write.is_deletion() })
        };
        self.lines[..place].iter().rev().filter_map(write).take(MOST).collect()
    }

    /// How a plan finds this line. None for a line that the trace lacks, and for one at the very start of the load.
    pub fn anchor(&self, place: usize) -> Option<Anchor> {
        let line = &self.lines[place];
        let Meaning::Traced(event) = &line.meaning else { return None };
        let delay = line.at.since(self.load.0).checked_sub(Duration::from_nanos(1))?;

        let api_line = ApiLine::of(&event.kind);
        let mut says = String::new();
        match event.kind {
            Kind::Harness { what: "api", .. } => says = api_line.as_ref()?.pattern(),
            Kind::Net { what: "fin", bytes, .. } => says = format!("net fin * {bytes}B"),
            Kind::Net { .. } => says.push_str("net data"),
            _ => pattern(&event.kind, &mut says)?,
        }

        let on = self.actor_of[place].filter(|_| api_line.is_none()).map(|actor| self.actors[actor].party.name.clone());
        let awaited = Awaited { says, hosts: on.as_ref().map(|_| vec![line.host]) };

        // The world stops once after each turn that has such a line.
        let at_once = self.lines[..=place].iter().rev().take_while(|other| other.at == line.at);
        let matching = at_once.filter(|other| matches!(&other.meaning, Meaning::Traced(own) if awaited.matches(own)));
        let turns = BTreeSet::from_iter(matching.map(|other| other.turn));

        Some(Anchor { delay: Span(delay), says: awaited.says, on, nth: turns.len() as u32 })
    }
}

/// The last two names of a path, with `*` for each part that looks like a number or a random name. Of a rename, that is
/// the new path.
pub(super) fn path_template(path: &str) -> String {
    /// A longer run of letters is no word.
    const LONGEST_WORD: usize = 16;

    let path = path.rsplit(" to ").next().unwrap_or(path);
    let tail = path.rmatch_indices('/').nth(1).map_or(path, |(at, _)| &path[at..]);

    let mut template = String::new();
    for piece in tail.split_inclusive(|c: char| !c.is_alphanumeric()) {
        let part = piece.trim_end_matches(|c: char| !c.is_alphanumeric());
        let has_one_case = part.chars().all(char::is_lowercase) || part.chars().all(char::is_uppercase);

        template += if has_one_case && part.len() <= LONGEST_WORD { part } else { "*" };
        template += &piece[part.len()..];
    }
    template
}

fn pair(one: HostId, other: HostId) -> (HostId, HostId) {
    (one.min(other), one.max(other))
}

pub(super) const fn receiver_of(line: &Line) -> Option<HostId> {
    match &line.meaning {
        Meaning::Traced(Event { kind: Kind::Net { peer, .. }, .. }) => Some(*peer),
        _ => None,
    }
}

pub(super) fn is_request(line: &Line) -> bool {
    matches!(&line.meaning, Meaning::Traced(event) if call_of(&event.kind) == Some(Call::Request))
}

/// None for a stage of longer work, which is a state and no call.
fn call_of(kind: &Kind) -> Option<Call> {
    match kind {
        Kind::Disk { what: "sync", .. } => Some(Call::Sync),
        Kind::Disk { what: "write", .. } => Some(Call::Write),
        Kind::Disk { .. } => Some(Call::Change),
        Kind::Harness { what: "request", .. } => Some(Call::Request),
        _ => None,
    }
}
