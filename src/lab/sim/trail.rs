//! The latest messages, writes and syncs of a run. They show which way one operation of a client has gone.
//!
//! The trail has no contents. It relates a write to an operation by their times, and by the messages between their hosts.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use crate::base::{HostId, SimTime};
use crate::markers::Exchange;
use crate::trace::{Event, Kind};

/// The trail keeps so many moves, of 40 bytes each.
const MOVES: usize = 1 << 20;

enum Move {
    /// Its data has arrived at this host.
    Delivered(HostId),
    Wrote(Rc<str>),
    Synced(Rc<str>),
}

/// A file that a host has written while an operation was under way, after data from the client had reached that host.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Copy {
    pub host: HostId,
    pub file: Rc<str>,
    pub written: SimTime,
    /// The end of the next sync of that file.
    pub synced: Option<SimTime>,
}

/// Clones share the moves.
#[derive(Clone, Default)]
pub(crate) struct Trail(Rc<RefCell<VecDeque<(SimTime, HostId, Move)>>>);

impl Trail {
    pub fn note(&self, event: &Event) {
        let Some(host) = event.host else { return };
        let latest = match &event.kind {
            Kind::Net { what: "data" | "fin", bytes: 1.., peer, .. } if *peer != host => Move::Delivered(*peer),
            Kind::Disk { what: "write", file, .. } => Move::Wrote(file.clone()),
            Kind::Disk { what: "sync", file, .. } => Move::Synced(file.clone()),
            _ => return,
        };

        let mut moves = self.0.borrow_mut();
        if moves.len() == MOVES {
            moves.pop_front();
        }
        moves.push_back((event.at, host, latest));
    }

    /// Whether it still has all moves from this time on.
    pub(super) fn reaches_back_to(&self, time: SimTime) -> bool {
        let moves = self.0.borrow();
        moves.len() < MOVES || moves.front().is_some_and(|(at, ..)| *at < time)
    }

    fn visit(&self, from: SimTime, until: SimTime, visit: &mut dyn FnMut(SimTime, HostId, &Move)) {
        let moves = self.0.borrow();
        let first = moves.partition_point(|(at, ..)| *at < from);

        for (at, host, own) in moves.range(first..).take_while(|(at, ..)| *at <= until) {
            visit(*at, *host, own);
        }
    }

    /// Of the hosts that got data from the client during an operation, the one whose data has reached the client last.
    pub(super) fn answerer(&self, exchange: &Exchange) -> Option<HostId> {
        let mut asked = BTreeSet::new();
        let mut last = None;

        self.visit(exchange.began, exchange.answered, &mut |_, host, own| match own {
            Move::Delivered(to) if host == exchange.host => _ = asked.insert(*to),
            Move::Delivered(to) if *to == exchange.host && asked.contains(&host) => last = Some(host),
            _ => {}
        });
        last
    }

    /// The first write of each such file. The client's own files count only if no other host has answered.
    pub(super) fn copies(&self, exchange: &Exchange) -> Vec<Copy> {
        let bystander = self.answerer(exchange).map(|_| exchange.host);
        let mut reached = BTreeSet::from([exchange.host]);
        let mut copies: Vec<Copy> = Vec::new();

        self.visit(exchange.began, SimTime::NEVER, &mut |at, host, own| {
            let is_reached = at <= exchange.answered && reached.contains(&host);
            let place_of = |file: &Rc<str>| copies.iter().position(|copy| copy.host == host && copy.file == *file);

            match own {
                Move::Delivered(to) if is_reached => _ = reached.insert(*to),
                Move::Wrote(file) if is_reached && Some(host) != bystander && place_of(file).is_none() => {
                    copies.push(Copy { host, file: file.clone(), written: at, synced: None });
                }
                Move::Synced(file) if let Some(place) = place_of(file) => _ = copies[place].synced.get_or_insert(at),
                _ => {}
            }
        });
        copies
    }

    /// The last file that a host has written between these times, and when.
    pub(super) fn last_write(&self, writer: HostId, from: SimTime, until: SimTime) -> Option<(Rc<str>, SimTime)> {
        let mut last = None;
        self.visit(from, until, &mut |at, host, own| match own {
            Move::Wrote(file) if host == writer => last = Some((file.clone(), at)),
            _ => {}
        });
        last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: HostId = HostId(0);
    const PRIMARY: HostId = HostId(1);
    const REPLICA: HostId = HostId(2);
    const OTHER: HostId = HostId(3);

    #[test]
    fn only_the_hosts_that_an_operation_has_reached_answer_it_and_hold_it() {
        let data = |peer| Kind::Net { what: "data", peer, conn: 0, bytes: 1, digest: 0 };
        let disk = |what, file: &str| Kind::Disk { what, file: file.into(), bytes: 1 };
        let events = [
            (PRIMARY, disk("write", "/before")),
            (CLIENT, data(PRIMARY)),
            (REPLICA, disk("write", "/unrelated")),
            (PRIMARY, disk("sync", "/log")),
            (PRIMARY, disk("write", "/log")),
            (PRIMARY, data(REPLICA)),
            (REPLICA, disk("write", "/log")),
            (PRIMARY, data(CLIENT)),
            (OTHER, data(CLIENT)),
            (CLIENT, disk("write", "/output")),
            (PRIMARY, disk("write", "/after")),
            (PRIMARY, disk("sync", "/log")),
        ];

        let trail = Trail::default();
        for (at, (host, kind)) in (0..).zip(events) {
            trail.note(&Event { at: SimTime(at), host: Some(host), kind });
        }

        let exchange = Exchange { host: CLIENT, call: String::new(), began: SimTime(1), answered: SimTime(9) };
        let copy = |host, written, synced| Copy { host, file: "/log".into(), written: SimTime(written), synced };
        assert_eq!(trail.answerer(&exchange), Some(PRIMARY));
        assert_eq!(trail.copies(&exchange), [copy(PRIMARY, 4, Some(SimTime(11))), copy(REPLICA, 6, None)]);
    }
}
