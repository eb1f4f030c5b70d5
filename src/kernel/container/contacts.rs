//! What has become of each connection that a program has opened, and of each name that it has looked up.
//!
//! This is the evidence for an excuse: `peers` compares these calls with the times at which faults kept a peer away.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::base::{HostId, ProcessId};
use stormglass_lab::world::engine::glass::net::Owner;

use crate::linux::Kernel;

/// No program gives up on a shorter wait.
const LONG_WAIT: Duration = Duration::from_millis(100);
/// A peer that has had a request for so long, on an intact connection, does not owe its silence to an earlier fault.
const ANSWERS_WITHIN: Duration = Duration::from_secs(10);
/// A closed contact is kept for this long. It explains no later exit.
const KEPT_FOR: Duration = Duration::from_secs(30);

/// What a program has tried to reach.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peer {
    Address(Ipv4Addr),
    /// A name that it has looked up, in lower case.
    Name(String),
}

/// A period of the world's time, with both of its ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Period {
    pub from: Duration,
    pub until: Duration,
}

impl Period {
    pub const fn instant(time: Duration) -> Self {
        Self { from: time, until: time }
    }
}

/// One thing that a contact has been through.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    /// The peer has sent something.
    Heard(Duration),
    /// The program has still listened for that, as one does that expects heartbeats.
    Listened(Duration),
    /// It has ended with an error or without an answer. The cause lies within this period.
    Failed(Period),
    /// The program has waited long for an answer.
    Slow(Period),
}

/// A connection or a lookup.
pub struct Contact {
    pub process: ProcessId,
    pub peer: Peer,
    pub opened_at: Duration,
    /// Since when a request has had no answer. The handshake is a request too.
    asked_at: Cell<Option<Duration>>,
    has_connected: Cell<bool>,
    /// When the connection was last known to have survived all faults.
    intact_at: Cell<Duration>,
    answered_at: Cell<Option<Duration>>,
    /// Whether the program has looked for more bytes since the last answer.
    is_listening: Cell<bool>,
    long_wait: Cell<Option<Period>>,
    /// From its first failed call to its latest one.
    failures: Cell<Option<Period>>,
    closed_at: Cell<Option<Duration>>,
}

impl Contact {
    pub(crate) fn note_request(&self, now: Duration) {
        self.note_handshake(now);
        self.asked_at.update(|earlier| earlier.or(Some(now)));
    }

    /// A program that only writes, as one that ships logs, never gets an answer. Its wait must not date back for good.
    pub(crate) fn note_intact(&self, now: Duration) {
        self.intact_at.set(now);
        self.asked_at.update(|since| since.map(|since| since.max(now.saturating_sub(ANSWERS_WITHIN))));
    }

    pub(crate) fn note_listening(&self) {
        self.is_listening.set(true);
    }

    pub(crate) fn note_handshake(&self, now: Duration) {
        if self.is_in_handshake() {
            self.has_connected.set(true);
            self.end_wait(now);
        }
    }

    pub(crate) fn note_answer(&self, now: Duration) {
        self.end_wait(now);
        self.answered_at.set(Some(now));
        self.is_listening.set(false);
    }

    /// A call has got an error, or the end of the stream.
    pub(crate) fn note_failure(&self, now: Duration) {
        self.end_wait(now);
        self.is_listening.set(false);

        let from = self.failures.get().map_or(now, |earlier| earlier.from);
        self.failures.set(Some(Period { from, until: now }));
    }

    /// If the peer has left before, then its last words were the failure, as when a database says that it shuts down.
    pub(crate) fn note_close(&self, now: Duration, has_peer_left: bool) {
        if has_peer_left && self.failures.get().is_none() {
            let last_call = self.asked_at.get().map(|_| now).or(self.answered_at.get());
            self.failures.set(last_call.map(Period::instant));
        }
        self.closed_at.set(Some(now));
    }

    pub(crate) fn is_in_handshake(&self) -> bool {
        !self.has_connected.get() && !self.has_had_answer() && self.failures.get().is_none()
    }

    fn end_wait(&self, now: Duration) {
        if let Some(from) = self.asked_at.take().filter(|from| now >= *from + LONG_WAIT) {
            self.long_wait.set(Some(Period { from, until: now }));
        }
    }

    pub fn is_open(&self) -> bool {
        self.closed_at.get().is_none()
    }

    /// Whether it is a lookup or a handshake that has failed.
    pub fn has_missed_peer(&self) -> bool {
        !self.has_connected.get() && !self.has_had_answer() && self.first_failure().is_some()
    }

    pub fn has_had_answer(&self) -> bool {
        self.answered_at.get().is_some()
    }

    /// When it first got an error, or was closed without the answer to a request.
    pub fn first_failure(&self) -> Option<Duration> {
        let given_up_at = self.closed_at.get().filter(|_| self.asked_at.get().is_some());
        self.failures.get().map(|failures| failures.from).or(given_up_at)
    }

    /// Its latest call of each kind. A request that still waits counts as one that fails now.
    pub(super) fn calls(&self, now: Duration) -> Vec<Call> {
        let end = self.closed_at.get().unwrap_or(now);
        let mut calls = Vec::from_iter(self.answered_at.get().map(Call::Heard));
        calls.extend(self.long_wait.get().map(Call::Slow));

        if self.is_listening.get() {
            calls.push(Call::Listened(end));
        }
        if let Some(failures) = self.failures.get() {
            // A pool finds a broken connection only when it next uses it.
            calls.push(Call::Failed(Period { from: self.intact_at.get(), until: failures.until }));
        }
        if let Some(from) = self.asked_at.get() {
            let wait = Period { from, until: end };
            calls.push(Call::Failed(wait));
            calls.extend((end >= from + LONG_WAIT).then_some(Call::Slow(wait)));
        }
        calls
    }
}

/// The open and the recent contacts of each host.
#[derive(Default)]
pub struct Contacts(RefCell<BTreeMap<HostId, Vec<Rc<Contact>>>>);

impl Kernel {
    pub(crate) fn open_contact(&self, owner: Owner, peer: Peer) -> Rc<Contact> {
        let now = self.world.world_now().elapsed();
        let contact = Rc::new(Contact {
            process: owner.process,
            peer,
            opened_at: now,
            asked_at: Cell::new(Some(now)),
            has_connected: Cell::new(false),
            intact_at: Cell::new(now),
            answered_at: Cell::new(None),
            is_listening: Cell::new(false),
            long_wait: Cell::new(None),
            failures: Cell::new(None),
            closed_at: Cell::new(None),
        });

        let mut hosts = self.contacts.0.borrow_mut();
        let contacts = hosts.entry(owner.host).or_default();
        // Dropping the old ones only when the list is full keeps the cost of each contact constant.
        if contacts.len() == contacts.capacity() {
            let is_recent = |old: &Contact| old.closed_at.get().is_none_or(|time| now <= time + KEPT_FOR);
            contacts.retain(|old| is_recent(old));
            contacts.reserve(contacts.len());
        }
        contacts.push(contact.clone());
        contact
    }

    /// The open contacts of a host's programs, and at least those that they have closed in the last 30 s.
    pub fn contacts_of(&self, host: HostId) -> Vec<Rc<Contact>> {
        self.contacts.0.borrow().get(&host).cloned().unwrap_or_default()
    }

    /// A container starts again, and what its last life has called explains nothing of the next one.
    pub fn forget_contacts(&self, host: HostId) {
        self.contacts.0.borrow_mut().remove(&host);
    }
}
