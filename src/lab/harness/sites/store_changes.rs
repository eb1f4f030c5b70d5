//! The sites at which a server is about to change an under-store.
//!
//! Its last check lies behind it there, so only the store can refuse the change if that server has been replaced meanwhile.
//! A call on a directory is aimed at through the call before it, and a request to a bucket through its own line.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::analysis::{Analysis, is_request, path_template, receiver_of};
use super::site::{Anchor, Call, Part, Site};
use super::surveyor::{DirectoryCall, Meaning};
use crate::base::seed::mix;
use crate::base::{Seed, SimTime};
use crate::harness::search::probe::hash;
use crate::harness::value::Span;
use crate::trace::{Awaited, Event, Kind};
use crate::world::disk::stepped_line;

/// Stands for every file of a store.
const ANY_FILE: &str = "/";

/// One call that changes a store.
struct Change {
    at: SimTime,
    actor: usize,
    /// Such as `disk rename` or `request store DELETE`.
    call: String,
    paths: Vec<String>,
    place: Place,
}

#[derive(Clone, Copy)]
enum Place {
    /// Among the lines.
    Request(usize),
    /// Among the calls on directories.
    Directory(usize),
}

/// The calls of one site, and the one that stands for them.
struct Group<'c> {
    call_id: u64,
    text: String,
    chosen: (&'c Change, &'c str),
    count: u64,
}

impl Change {
    fn words(&self) -> String {
        let paths = Vec::from_iter(self.paths.iter().map(|path| path_template(path)));
        format!("{} {}", self.call, paths.join(" to "))
    }

    /// A hidden name is the server's own, so no user makes its successor write there.
    fn visible_paths(&self) -> Vec<&str> {
        self.paths.iter().map(String::as_str).filter(|path| !path.contains("/.")).collect()
    }
}

impl Analysis<'_> {
    /// One site for each kind of change from this time on, and for each path that the change puts at stake.
    pub(super) fn store_change_sites(&self, seed: Seed, from: SimTime) -> Vec<Site> {
        let mut changes = self.requests_to_stores();
        changes.extend(self.changes_of_directories());
        changes.retain(|change| self.has_standby(change.actor));
        changes.sort_by_key(|change| change.at);

        let mut groups: BTreeMap<u64, Group<'_>> = BTreeMap::new();
        let mut previous_changes: BTreeMap<usize, String> = BTreeMap::new();
        for (index, change) in changes.iter().enumerate() {
            let previous = previous_changes.insert(change.actor, change.words());
            let after = previous.map(|words| format!(", after {words}")).unwrap_or_default();
            if change.at <= from {
                continue;
            }

            let call = format!("{}: before {}", self.label(change.actor), change.words());
            for path in paths_at_stake(&changes[index..]) {
                let call = format!("{call}, with {} at stake", path_template(path));
                // Between two pieces of work, the previous change is a matter of chance.
                let is_same_work = index > 0 && changes[index - 1].at == change.at;
                let text = if is_same_work { format!("{call}{after}") } else { call.clone() };

                let id = hash(&[&text]);
                let first = Group { call_id: hash(&[&call]), text, chosen: (change, path), count: 0 };
                let group = groups.entry(id).or_insert(first);
                group.count += 1;
                if mix(mix(seed.0 ^ id) ^ group.count).is_multiple_of(group.count) {
                    group.chosen = (change, path);
                }
            }
        }
        groups.into_iter().map(|(id, group)| self.site_of_change(id, group)).collect()
    }

    fn site_of_change(&self, id: u64, Group { call_id, text, chosen: (change, path), .. }: Group<'_>) -> Site {
        let before = match change.place {
            Place::Request(line) => self.anchor(line),
            Place::Directory(call) => self.anchor_before(call, change.actor),
        };

        Site {
            id,
            call_id,
            text,
            call: Call::StoreChange,
            party: self.party_of(change.actor).clone(),
            peer: None,
            other_peers: Vec::new(),
            at: Span(change.at.since(self.load.0)),
            before,
            within: None,
            after: None,
            earlier_writes: Vec::new(),
            urgent: Vec::new(),
            until_next_change: None,
            view: None,
            at_stake: Some(path.to_owned()),
        }
    }

    fn requests_to_stores(&self) -> Vec<Change> {
        let mut senders = BTreeMap::new();
        let mut changes = Vec::new();

        for (place, line) in self.lines.iter().enumerate() {
            if let Some(receiver) = receiver_of(line) {
                senders.insert(receiver, self.actor_of[place]);
            }
            let is_to_store = self.actor_of[place].is_some_and(|store| self.party_of(store).part == Part::Store);
            if !is_request(line) || !is_to_store {
                continue;
            }

            let Meaning::Traced(Event { kind: Kind::Harness { text, .. }, .. }) = &line.meaning else { continue };
            let Some((request, path)) = text.rsplit_once(' ') else { continue };
            let Some(actor) = senders.get(&line.host).copied().flatten() else { continue };
            if request.ends_with("GET") || request.ends_with("HEAD") {
                continue;
            }

            // A request to the bucket itself names its objects in its body.
            let names_object = !request.ends_with("POST") || path.trim_matches('/').contains('/');
            let paths = vec![if names_object { path } else { ANY_FILE }.to_owned()];
            let call = format!("request {request}");
            changes.push(Change { at: line.at, actor, call, paths, place: Place::Request(place) });
        }
        changes
    }

    fn changes_of_directories(&self) -> Vec<Change> {
        let change = |(place, call): (usize, &DirectoryCall)| {
            Some(Change {
                at: call.at,
                actor: self.actor_of_call[place]?,
                call: format!("disk {}", call.change?),
                paths: call.paths.clone(),
                place: Place::Directory(place),
            })
        };
        self.directory_calls.iter().enumerate().filter_map(change).collect()
    }

    /// The line of the task's call before this change. If the change opens its turn, the last line before that turn.
    fn anchor_before(&self, place: usize, actor: usize) -> Option<Anchor> {
        let change = &self.directory_calls[place];
        let earlier = &self.directory_calls[..place];
        let Some(check) = earlier.last().filter(|check| check.turn == change.turn && check.change.is_none()) else {
            let earlier_turns = self.lines.partition_point(|line| line.turn < change.turn);
            return (0..earlier_turns).rev().find_map(|line| self.anchor(line));
        };

        let awaited = Awaited { says: stepped_line(check.paths.first()?).to_string(), hosts: Some(vec![check.host]) };
        let is_counted = |call: &&DirectoryCall| {
            let line = |path: &String| Event { at: call.at, host: Some(call.host), kind: stepped_line(path) };
            call.change.is_none() && call.paths.iter().any(|path| awaited.matches(&line(path)))
        };
        let nth = earlier.iter().rev().take_while(|call| call.at == change.at).filter(is_counted).count() as u32;

        let delay = change.at.since(self.load.0).checked_sub(Duration::from_nanos(1))?;
        Some(Anchor { delay: Span(delay), says: awaited.says, on: Some(self.party_of(actor).name.clone()), nth })
    }
}

/// The visible paths of the first change. If it has none, it prepares its server's next change that has some.
fn paths_at_stake(changes: &[Change]) -> BTreeSet<&str> {
    let own = changes.iter().filter(|later| later.actor == changes[0].actor);
    let paths = own.map(Change::visible_paths).find(|paths| !paths.is_empty());

    BTreeSet::from_iter(paths.unwrap_or_else(|| vec![ANY_FILE]))
}
